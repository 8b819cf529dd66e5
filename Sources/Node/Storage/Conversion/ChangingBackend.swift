import KVProtocols
import Synchronization

/// A backend that can be replaced by a copy of itself while it is in use. Reads never wait for the copy. Write batches
/// alternate with the steps of the copy.
///
/// `@unchecked Sendable`: `writeState` is accessed only inside `exclusively`.
package final class ChangingBackend: WrappingBackend, @unchecked Sendable {
    /// A backend, and the number of calls that are reading it.
    private final class ActiveBackend: Sendable {
        let backend: any StorageBackend
        let capabilities: BackendCapabilities
        let readerCount = Atomic(0)

        init(_ backend: any StorageBackend, capabilities: BackendCapabilities) {
            self.backend = backend
            self.capabilities = capabilities
        }
    }

    private struct WriteState {
        var copy: LiveCopy?
        /// The error that aborted `copy`, which no longer receives the backend's writes.
        var copyFailure: StorageError?
        /// The error of a switch to the copy whose outcome is unknown. The next start may open either the backend or
        /// the copy, so neither may be modified.
        var failedSwitchError: StorageError?
        /// Whether the latest batch completed a flush. Initially `false` unless the initializer's `hasNoWriters` is
        /// set, because a crash may have left a batch partly applied, and only the next complete flush repairs such a
        /// batch.
        var isBetweenFlushes: Bool
        /// The cluster level whose formats the backend has been permitted to use.
        var permittedClusterLevel = 0
    }

    private let activeBackend: Mutex<ActiveBackend>
    private let level: @Sendable () -> Int
    /// The state of `exclusively`: the next ticket to hand out, and the ticket that holds the lock.
    private let ticketLock = Monitor((next: 0, current: 0))
    /// Whether write batches must wait. While the copy's backend is closed for reopening (`reopenCopy`), the changes
    /// that it misses are kept in a list. Batches wait if that list is full.
    private let isPaused = Monitor(false)
    private let beforeClose = Mutex<(@Sendable () -> Void)?>(nil)
    private let cachedGainsFromMigration = Atomic(false)
    private var writeState: WriteState

    /// - Parameters:
    ///   - changesType: whether a backend of another type will take over. If so, `capabilities` reports batches as not
    ///     atomic until the switch, because a flush that was planned for this backend may reach the new backend.
    ///   - hasNoWriters: whether the caller guarantees that no flush is pending, and that none will begin before the
    ///     change is complete.
    ///   - level: returns the cluster level (`ClusterLevel`) whose formats the data directory permits.
    init(_ backend: any StorageBackend, changesType: Bool, hasNoWriters: Bool, level: @escaping @Sendable () -> Int) {
        var capabilities = backend.capabilities
        if changesType { capabilities.atomicBatches = false }
        activeBackend = Mutex(ActiveBackend(backend, capabilities: capabilities))
        writeState = WriteState(isBetweenFlushes: hasNoWriters)
        self.level = level
    }

    private var current: any StorageBackend { activeBackend.locked { $0 }.backend }
    package var wrapped: any StorageBackend { current }

    private func withBackendForReading<Value>(_ body: (any StorageBackend) throws(StorageError) -> Value)
        throws(StorageError)
        -> Value
    {
        let active = activeBackend.locked { active in
            active.readerCount.add(1, ordering: .relaxed)
            return active
        }
        defer { active.readerCount.subtract(1, ordering: .releasing) }
        return try body(active.backend)
    }

    /// Runs `body` exclusively, with callers served in order of arrival. With a mutex, the copy could starve the
    /// flusher.
    private func exclusively<Value>(_ body: () throws(StorageError) -> Value) throws(StorageError) -> Value {
        let ticket = ticketLock.withState { tickets in
            defer { tickets.next += 1 }
            return tickets.next
        }
        ticketLock.wait { $0.current == ticket ? () : nil }
        defer { ticketLock.update { $0.current += 1 } }
        return try body()
    }

    // MARK: StorageBackend

    package var capabilities: BackendCapabilities { activeBackend.locked { $0 }.capabilities }

    package func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        try withBackendForReading { backend throws(StorageError) in try backend.read(partition, key) }
    }

    package func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        try withBackendForReading { backend throws(StorageError) in try backend.version(partition, key) }
    }

    package func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage {
        try withBackendForReading { backend throws(StorageError) in try backend.scan(request) }
    }

    package func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try withBackendForReading { backend throws(StorageError) in try backend.metadata(scope, name) }
    }

    package func statistics() throws(StorageError) -> BackendStatistics {
        try withBackendForReading { backend throws(StorageError) in
            cachedGainsFromMigration.store(
                (backend as? any UpgradableBackend)?.gainsFromMigration == true, ordering: .relaxed)
            return try backend.statistics()
        }
    }

    /// Whether a compaction would move the data to a better disk format: the value of
    /// `UpgradableBackend.gainsFromMigration` at the last call of `statistics`. It is cached so that heartbeats need no
    /// disk read.
    package var gainsFromMigration: Bool { cachedGainsFromMigration.load(ordering: .relaxed) }

    /// Applies the batch to the backend and to any copy in progress. A failure in the copy aborts the copy, but does
    /// not fail the batch.
    package func apply(_ batch: [StorageOperation]) throws(StorageError) {
        isPaused.wait { $0 ? nil : () }
        try exclusively { () throws(StorageError) in
            if let failedSwitchError = writeState.failedSwitchError { throw failedSwitchError }
            writeState.isBetweenFlushes = false
            do throws(StorageError) {
                try permitFormats()
                try current.apply(batch)
            } catch {
                // Abort the copy, because part of the batch may have been applied. If the disk is full, the node also
                // needs the copy's space.
                writeState.copyFailure = error
                throw error
            }
            if case .metadata(.node, StorageCheckpoint.name, _)? = batch.last { writeState.isBetweenFlushes = true }
            guard writeState.copyFailure == nil else { return }
            do throws(StorageError) { try writeState.copy?.repeatInTarget(batch) } catch {
                writeState.copyFailure = error
            }
            if writeState.copy?.mustPauseBatches == true { isPaused.update { $0 = true } }
        }
    }

    /// Permits the backend to use newer formats if the cluster level has increased.
    private func permitFormats() throws(StorageError) {
        let level = level()
        guard level > writeState.permittedClusterLevel else { return }
        do throws(StorageError) {
            try (current as? any UpgradableBackend)?.permitFormats(of: level)
        } catch  where error.code == .full {
            // Ignore the error, because the old format keeps working and this batch may free space.
        }
        writeState.permittedClusterLevel = level
    }

    package func close() throws(StorageError) {
        beforeClose.locked { $0.take() }?()
        try current.close()
    }

    package func destroy() throws(StorageError) {
        beforeClose.locked { $0.take() }?()
        try current.destroy()
    }

    // MARK: Switching to a copy

    /// Registers a function to call before the backend is closed or destroyed.
    /// - Parameter stop: must end all use of the methods below before it returns.
    func onClose(_ stop: @escaping @Sendable () -> Void) { beforeClose.locked { $0 = stop } }

    /// Begins a copy, which must end with `switchToCopy` or `dropCopy`.
    func beginCopy(to target: any StorageBackend, partitions: Int, limits: FlushJob.Limits) throws(StorageError) {
        let copy = LiveCopy(from: current, to: target, partitions: partitions, limits: limits)
        try exclusively { (writeState.copy, writeState.copyFailure) = (copy, nil) }
    }

    /// Closes the copy's backend and replaces it with the result of `open`. Batches are still applied to the backend in
    /// use while the copy is closed.
    func reopenCopy(_ open: () throws(StorageError) -> any StorageBackend) throws(StorageError) {
        try withCopy { $0.detach() }.close()
        let reopened = try open()
        do throws(StorageError) {
            try withCopy { copy throws(StorageError) in try copy.attach(reopened) }
        } catch {
            try reopened.close()
            throw error
        }
        isPaused.update { $0 = false }
    }

    /// Runs `body` while no batch is being applied.
    /// - Throws: the error that aborted the copy, if any.
    func withCopy<Value>(_ body: (LiveCopy) throws(StorageError) -> Value) throws(StorageError) -> Value {
        try exclusively { () throws(StorageError) in
            if let failure = writeState.copyFailure { throw failure }
            guard let copy = writeState.copy else { throw StorageError(.closed, "no copy is in progress") }
            do throws(StorageError) {
                return try body(copy)
            } catch {
                writeState.copyFailure = error
                throw error
            }
        }
    }

    /// Completes a verified copy and makes it the backend in use.
    /// - Parameters:
    ///   - nodeMetadataNames: returns the names of the node's metadata entries in the given backend, so that they can
    ///     be copied.
    ///   - commit: durably records the switch. If it throws `.poisoned`, the switch may have been recorded.
    /// - Returns: the previous backend, which is no longer in use; `nil` if the switch is not possible yet, for example
    ///   during a flush.
    func switchToCopy(
        nodeMetadataNames: (any StorageBackend) throws(StorageError) -> [String],
        commit: () throws(StorageError) -> Void
    ) throws(StorageError) -> (any StorageBackend)? {
        let previous = try withCopy { copy throws(StorageError) -> ActiveBackend? in
            guard writeState.isBetweenFlushes else { return nil }
            guard try copy.finish(nodeMetadataNames: nodeMetadataNames(current)) else { return nil }
            do throws(StorageError) {
                try commit()
            } catch {
                if error.code == .poisoned { writeState.failedSwitchError = error }
                throw error
            }
            (writeState.copy, writeState.permittedClusterLevel) = (nil, 0)
            let next = ActiveBackend(copy.target, capabilities: copy.target.capabilities)
            return activeBackend.locked { active in
                defer { active = next }
                return active
            }
        }
        guard let previous else { return nil }
        while previous.readerCount.load(ordering: .acquiring) > 0 {
            _ = ticketLock.wait(milliseconds: 1) { _ -> Void? in nil }
        }
        return previous.backend
    }

    /// Ends the copy without switching to it.
    /// - Returns: `target` is the copy's backend, if it is open. `mustKeepCopy` is whether the next start may use the
    ///   copy, because a switch to it has an unknown outcome.
    func dropCopy() throws(StorageError) -> (target: (any StorageBackend)?, mustKeepCopy: Bool) {
        defer { isPaused.update { $0 = false } }
        return try exclusively {
            let copy = writeState.copy.take()
            return (copy?.stage == .closed ? nil : copy?.target, writeState.failedSwitchError != nil)
        }
    }
}
