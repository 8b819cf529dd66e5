import KVProtocols
import Synchronization

/// Converts a data directory to another backend, or compacts it, while the process that uses the directory continues to
/// serve requests. A *change* is either a conversion or a compaction.
///
/// The data is copied twice: to `.kv/staging`, and then back to the data directory, where users and older releases
/// expect it. Moving the files back would be faster, but the backend must be closed for a move, and reads would have to
/// wait until it has reopened. Each copy is compared with its source and with the stored digests before the source is
/// deleted. After a crash, the copy that was in progress starts over.
package final class BackendChanger: Sendable {
    /// A type of backend with its options.
    package struct BackendSpec: Sendable {
        package var type: String
        /// The display name. A plugin chooses its own.
        package var name: String
        package var files: BackendFiles
        /// Opens or creates the store in a directory.
        package var open: @Sendable (_ path: String) throws(StorageError) -> any StorageBackend

        package init(
            type: String, name: String, files: BackendFiles = .unknown,
            open: @escaping @Sendable (String) throws(StorageError) -> any StorageBackend
        ) {
            self.type = type
            self.name = name
            self.files = files
            self.open = open
        }
    }

    package struct Settings: Sendable {
        package var partitionCount: Int
        /// The free disk space, in bytes, that a copy must leave.
        package var reserveBytes = 0
        /// Whether the caller guarantees that nothing writes to the backend until `attemptChange` has returned.
        package var hasNoWriters = false
        /// Returns the names of the node's metadata entries, excluding the entries that the storage layer owns.
        package var metadataNames: @Sendable (any StorageBackend) throws(StorageError) -> [String]
        /// Searches the given directory for a store that an earlier change left behind; see
        /// `DataDirectory.removeLeftovers`.
        package var findLeftover: @Sendable (String) throws(StorageError) -> DataDirectory.Leftover?
        /// Called when a change starts, finishes or fails.
        package var onStatusChange: @Sendable (BackendChange) -> Void = { _ in }
        var stepLimits = LiveCopy.stepLimits

        package init(
            partitionCount: Int,
            metadataNames: @escaping @Sendable (any StorageBackend) throws(StorageError) -> [String],
            findLeftover: @escaping @Sendable (String) throws(StorageError) -> DataDirectory.Leftover?
        ) {
            self.partitionCount = partitionCount
            self.metadataNames = metadataNames
            self.findLeftover = findLeftover
        }
    }

    private struct State {
        var current: BackendSpec
        /// The backend to change to; `nil` unless a change is pending or must be retried.
        var target: BackendSpec?
        var change: BackendChange?
        var isStopping = false
    }

    private static let initialRetryDelayMilliseconds = 10_000
    private static let maxRetryDelayMilliseconds = 600_000
    private static let stoppingError = StorageError(.closed, "the process is stopping")

    package let backend: ChangingBackend
    private let directory: DataDirectory
    private let settings: Settings
    private let state: Monitor<State>
    private let thread = Mutex<WorkerThread?>(nil)

    /// - Parameters:
    ///   - opened: the backend in `directory.backendPath`, which `current` describes.
    ///   - target: the backend to change to, if any. Even if it is `nil`, a change that was interrupted after its first
    ///     copy is completed.
    package init(
        _ opened: any StorageBackend, as current: BackendSpec, changingTo target: BackendSpec?,
        in directory: DataDirectory,
        settings: Settings
    ) {
        backend = ChangingBackend(opened, changesType: target != nil, hasNoWriters: settings.hasNoWriters) {
            directory.currentMarker.level
        }
        self.directory = directory
        self.settings = settings
        let target = target ?? (directory.awaitsSecondCopy ? current : nil)
        let change = target.map { BackendChange(id: Clocks.wallMilliseconds(), from: current.name, to: $0.name) }
        state = Monitor(State(current: current, target: target, change: change))
    }

    /// The backend that is currently in use.
    package var current: BackendSpec { state.withState { $0.current } }

    /// The status of the latest change, which may have finished or failed.
    package var change: BackendChange? { state.withState { $0.change } }

    /// Starts a thread that performs the pending change and any later ones, until `stop` is called or the backend is
    /// closed. A failed conversion is retried after 10 seconds, and then at growing intervals.
    package func start() throws(StorageError) {
        let started = try WorkerThread("kv-changer") { [self] in run() }
        thread.locked { $0 = started }
        backend.onClose { [weak self] in self?.stop() }
    }

    /// Abandons a copy in progress, and waits until it has been deleted.
    package func stop() {
        state.update { $0.isStopping = true }
        thread.locked { $0.take()?.join() }
    }

    /// Requests a compaction, or the immediate retry of a failed conversion. Ignored while a change is running, and if
    /// the latest change already has this `id`.
    package func compact(id: UInt64) {
        state.update { state in
            guard state.change?.id != id, state.change?.state != .running else { return }
            let target = state.target ?? state.current
            // Keep the original source name when retrying a conversion. If its second copy failed, `current` is already
            // the new backend.
            let from = (state.target == nil ? nil : state.change?.from) ?? state.current.name
            (state.target, state.change) = (target, BackendChange(id: id, from: from, to: target.name))
        }
    }

    private func run() {
        var delay = Self.initialRetryDelayMilliseconds
        while state.wait({ $0.isStopping ? false : $0.target.map { _ in true } }) {
            attemptChange()
            guard state.withState({ $0.change?.state == .failed && $0.target != nil }) else { continue }
            _ = state.wait(milliseconds: delay) { $0.isStopping || $0.change?.state == .running ? () : nil }
            delay = min(2 * delay, Self.maxRetryDelayMilliseconds)
        }
    }

    /// Makes one attempt at the pending change on the calling thread. The outcome is reported in `change`.
    package func attemptChange() {
        guard let target = state.withState({ $0.target }) else { return }
        do throws(StorageError) {
            let before = try backend.statistics().bytesOnDisk
            reportStatus(keepsTarget: true) { ($0.state, $0.error, $0.bytesBefore) = (.running, nil, before) }
            // A backend that is not durable has nothing on disk to compact.
            let isCompaction = change?.isCompaction != false
            if backend.capabilities.durable || !isCompaction {
                let space = try SpaceCheck(
                    directory: directory, reserveBytes: settings.reserveBytes, isCompaction: isCompaction)
                if !directory.currentMarker.isStaged { try moveData(to: target, space, progressRange: 0..<50) }
                try moveData(to: target, space, progressRange: 50..<100)
            }
            let after = try backend.statistics().bytesOnDisk
            reportStatus(keepsTarget: false) { ($0.state, $0.percent, $0.bytesAfter) = (.finished, 100, after) }
        } catch {
            guard !state.withState({ $0.isStopping }) else { return }
            // A failed compaction is not retried, unless it has left the data in the staging directory.
            let needsNoRetry = !directory.awaitsSecondCopy && isCurrent(target)
            reportStatus(keepsTarget: !needsNoRetry) { ($0.state, $0.error) = (.failed, error.description) }
        }
    }

    private func isCurrent(_ target: BackendSpec) -> Bool { (current.type, current.name) == (target.type, target.name) }

    /// Updates the status of the change and publishes it.
    /// - Parameter keepsTarget: whether the change stays pending, because it must continue or be retried.
    private func reportStatus(keepsTarget: Bool, _ update: (inout BackendChange) -> Void) {
        let change = state.update { state -> BackendChange? in
            guard var change = state.change else { return nil }
            update(&change)
            state.change = change
            if !keepsTarget { state.target = nil }
            return change
        }
        if let change { settings.onStatusChange(change) }
    }

    /// Copies the data to its other location (the staging directory or the data directory), and deletes it from the
    /// current location.
    private func moveData(to target: BackendSpec, _ space: SpaceCheck, progressRange: Range<Int>) throws(StorageError) {
        // If an earlier switch to a copy has an unknown outcome, the next start may use the other location, so that
        // location must not be touched.
        guard try !backend.dropCopy().mustKeepCopy else {
            throw StorageError(.poisoned, "an earlier attempt could not be recorded; restart the node")
        }
        try directory.removeLeftovers(find: settings.findLeftover)
        let previous: any StorageBackend
        do throws(StorageError) {
            guard try beginCopy(to: target, space) else { return try finishWithoutSecondStore() }
            previous = try completeCopy(to: target, space, progressRange: progressRange)
        } catch {
            let (copy, mustKeepCopy) = try backend.dropCopy()
            if mustKeepCopy { try copy?.close() } else { try discard(copy) }
            throw error
        }
        state.update { $0.current = target }
        try discard(previous)
    }

    /// Handles a change whose target turns out to be the store that is already in use, because the backend's options
    /// fix the store's location. Completes the change if only the second copy remained.
    /// - Throws: `.unsupported` unless the data is waiting for its second copy.
    private func finishWithoutSecondStore() throws(StorageError) {
        guard directory.awaitsSecondCopy else {
            throw StorageError(
                .unsupported,
                "the backend keeps its data outside its directory, so a compaction has no second store to copy it to; "
                    + "use the tools of that store")
        }
        try directory.skipSecondCopy()
        try directory.removeLeftovers(find: settings.findLeftover)
    }

    /// Opens the store for a copy, and marks it as belonging to this data directory.
    /// - Returns: `nil` if the target's options refer to the store that is in use. Discarding that store as a failed
    ///   copy would destroy the data.
    private func openCopy(to target: BackendSpec, in path: String) throws(StorageError) -> (any StorageBackend)? {
        let copy: any StorageBackend
        do throws(StorageError) {
            copy = try target.open(path)
        } catch {
            guard error.code == .inUse, isCurrent(target) else { throw error }
            return nil
        }
        let ownership = StoreOwnership(of: copy, partitions: settings.partitionCount)
        var ownsStore: Bool = false
        do throws(StorageError) {
            if let isEmpty = try checkTargetStore(ownership, of: target) {
                ownsStore = true
                // Wipe the records of an interrupted copy, because some may have been deleted from the source since the
                // interruption.
                if !isEmpty { try copy.apply((0..<settings.partitionCount).map { .wipe(PartitionID(UInt16($0))) }) }
                try ownership.claim(for: directory.identity)
                return copy
            }
        } catch {
            if ownsStore, error.code != .foreign { try discard(copy) } else { try copy.close() }
            throw error
        }
        try copy.close()
        return nil
    }

    /// Checks whether the target's store may be used for a copy.
    /// - Returns: whether the store is empty, or `nil` if it is the store that is in use.
    /// - Throws: `.foreign` if the store has data that is not from an interrupted copy.
    private func checkTargetStore(_ ownership: StoreOwnership, of target: BackendSpec) throws(StorageError) -> Bool? {
        // Inspect the source first. If a node has run on the source, and a later inspection shows that no node has run
        // on the target, the two cannot be the same store.
        let sourceHasBeenUsed: Bool = try StoreOwnership(of: backend, partitions: 0).inspect().hasBeenUsed
        let found: StoreOwnership.Content = try ownership.check(for: directory.identity)
        guard found.owner != nil else { return true }
        if isCurrent(target) { return nil }
        guard sourceHasBeenUsed, !found.hasBeenUsed else { throw StoreOwnership.notEmptyError }
        return false
    }

    /// Creates the empty copy, and runs all checks that are possible before records are copied.
    /// - Returns: `false` if there is no second store; see `openCopy`.
    private func beginCopy(to target: BackendSpec, _ space: SpaceCheck) throws(StorageError) -> Bool {
        try space.requireFreeSpace(SpaceCheck.estimateCopyBytes(backend, partitions: settings.partitionCount))
        let path = try directory.createCopyDirectory()
        guard let copy = try openCopy(to: target, in: path) else { return false }
        try backend.beginCopy(to: copy, partitions: settings.partitionCount, limits: settings.stepLimits)
        guard backend.capabilities.durable, copy.capabilities.durable else {
            throw StorageError(.unsupported, "both backends must store their data on disk; restore the previous type")
        }
        try directory.requireNoNameConflicts(forCopyIn: path, of: target.files, replacing: current.files)
        return true
    }

    /// Fills and verifies the copy, and switches to it at the end of a flush. Returns the previous backend.
    private func completeCopy(to target: BackendSpec, _ space: SpaceCheck, progressRange: Range<Int>)
        throws(StorageError)
        -> any StorageBackend
    {
        let totalRecordsToHandle = 2 * Double(max(1, try backend.statistics().keys))
        while !state.withState({ $0.isStopping }) {
            try space.requireFreeSpace(0)
            let (stage, handled) = try backend.withCopy { copy throws(StorageError) in
                try copy.step()
                return (copy.stage, copy.handledRecords)
            }
            let fractionDone = min(1, Double(handled) / totalRecordsToHandle)
            state.withState {
                $0.change?.percent = progressRange.lowerBound + Int(fractionDone * Double(progressRange.count - 1))
            }
            if stage == .copied {
                try backend.reopenCopy { () throws(StorageError) in
                    let (path, foreignNames) = try directory.moveCopyToUnusedLocation(target.files)
                    let copy: any StorageBackend = try target.open(path)
                    if let files = copy.keyFiles { files.disown(foreignNames.compactMap(files.key(ofFile:))) }
                    return copy
                }
            } else if stage == .verified {
                if let previous = try attemptSwitch(to: target, space) { return previous }
                _ = state.wait(milliseconds: 2) { $0.isStopping ? () : nil }
            }
        }
        throw Self.stoppingError
    }

    /// Switches to the verified copy. Returns the previous backend, or `nil` if the switch is not possible yet.
    private func attemptSwitch(to target: BackendSpec, _ space: SpaceCheck) throws(StorageError) -> (
        any StorageBackend
    )? {
        if !directory.currentMarker.isStaged {
            // Check that the second copy will fit. It will be as large as the first copy, and can use the space that
            // deleting the original frees.
            let size = try backend.withCopy { copy throws(StorageError) in try copy.target.statistics().bytesOnDisk }
            try space.requireFreeSpace(size - min(size, backend.statistics().bytesOnDisk))
        }
        return try backend.switchToCopy(nodeMetadataNames: settings.metadataNames) { () throws(StorageError) in
            try directory.switchLocation(toBackend: target.type)
        }
    }

    /// Deletes a backend that does not hold the live data, and any leftover files.
    private func discard(_ unused: (any StorageBackend)?) throws(StorageError) {
        var find = settings.findLeftover
        do throws(StorageError) {
            try unused?.destroy()
            if unused != nil { find = { _ in nil } }
        } catch {
            // A backend that has failed cannot delete itself. Its files are removed as leftovers.
            try unused?.close()
        }
        try directory.removeLeftovers(find: find)
    }
}
