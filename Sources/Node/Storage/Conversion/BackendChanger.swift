import KVProtocols
import Synchronization

/// Converts a data directory to another backend, or compacts it, while the process that uses the directory continues to
/// serve requests.
///
/// The data is copied twice: to `.kv/staging`, and then back to the data directory, where users and older releases
/// expect it. Moving the files back would be faster, but the backend must be closed for a move, and reads would have to
/// wait until it has reopened. Each copy is compared with its source and with the stored digests before the source is
/// deleted. After a crash, the copy that was in progress starts over.
package final class BackendChanger: Sendable {
    /// A type of backend with its options.
    package struct Choice: Sendable {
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
        package var partitions: Int
        /// The free disk space, in bytes, that a copy must leave.
        package var reserveBytes = 0
        /// Whether the caller guarantees that nothing writes to the backend until `finishNow` has returned.
        package var isIdle = false
        /// Returns the names of the node's metadata entries, excluding the entries that the storage layer owns.
        package var metadataNames: @Sendable (any StorageBackend) throws(StorageError) -> [String]
        /// Returns the store in the given directory that an earlier change left behind, if any; see
        /// `DataDirectory.removeLeftovers`.
        package var findLeftover: @Sendable (String) throws(StorageError) -> DataDirectory.Leftover?
        /// Called when a change starts, finishes or fails.
        package var notify: @Sendable (BackendChange) -> Void = { _ in }
        var limits = LiveCopy.stepLimits

        package init(
            partitions: Int, metadataNames: @escaping @Sendable (any StorageBackend) throws(StorageError) -> [String],
            findLeftover: @escaping @Sendable (String) throws(StorageError) -> DataDirectory.Leftover?
        ) {
            self.partitions = partitions
            self.metadataNames = metadataNames
            self.findLeftover = findLeftover
        }
    }

    private struct State {
        var current: Choice
        /// The backend to change to; `nil` unless a change is pending or must be retried.
        var target: Choice?
        var change: BackendChange?
        var isStopping = false
    }

    private static let firstRetryMilliseconds = 10_000
    private static let lastRetryMilliseconds = 600_000
    private static let stopped = StorageError(.closed, "the process is stopping")

    package let backend: ChangingBackend
    private let directory: DataDirectory
    private let settings: Settings
    private let state: Monitor<State>
    private let thread = Mutex<WorkerThread?>(nil)

    /// - Parameters:
    ///   - opened: the backend in `directory.backendPath`, which `current` describes.
    ///   - target: the backend to change to, if any. An interrupted change is completed in either case.
    package init(
        _ opened: any StorageBackend, as current: Choice, changingTo target: Choice?, in directory: DataDirectory,
        settings: Settings
    ) {
        backend = ChangingBackend(opened, changesType: target != nil, isIdle: settings.isIdle) {
            directory.currentMarker.level
        }
        self.directory = directory
        self.settings = settings
        let target = target ?? (directory.awaitsSecondCopy ? current : nil)
        let change = target.map { BackendChange(id: Clocks.wallMilliseconds(), from: current.name, to: $0.name) }
        state = Monitor(State(current: current, target: target, change: change))
    }

    /// The backend that is currently in use.
    package var current: Choice { state.look { $0.current } }

    /// The status of the latest change, which may have finished or failed.
    package var change: BackendChange? { state.look { $0.change } }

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
        var delay = Self.firstRetryMilliseconds
        while state.wait({ $0.isStopping ? false : $0.target.map { _ in true } }) {
            finishNow()
            guard state.look({ $0.change?.state == .failed && $0.target != nil }) else { continue }
            _ = state.wait(milliseconds: delay) { $0.isStopping || $0.change?.state == .running ? () : nil }
            delay = min(2 * delay, Self.lastRetryMilliseconds)
        }
    }

    /// Makes one attempt at the pending change on the calling thread. The outcome is reported in `change`.
    package func finishNow() {
        guard let target = state.look({ $0.target }) else { return }
        do throws(StorageError) {
            let before = try backend.statistics().bytesOnDisk
            report(targetRemains: true) { ($0.state, $0.error, $0.bytesBefore) = (.running, nil, before) }
            // A backend that is not durable has nothing on disk to compact.
            let isCompaction = change?.isCompaction != false
            if backend.capabilities.durable || !isCompaction {
                let space = try SpaceCheck(
                    directory: directory, reserveBytes: settings.reserveBytes, isCompaction: isCompaction)
                if !directory.currentMarker.isStaged { try move(to: target, space, percents: 0..<50) }
                try move(to: target, space, percents: 50..<100)
            }
            let after = try backend.statistics().bytesOnDisk
            report(targetRemains: false) { ($0.state, $0.percent, $0.bytesAfter) = (.finished, 100, after) }
        } catch {
            guard !state.look({ $0.isStopping }) else { return }
            // A failed compaction is not retried, unless it has left the data in the staging directory.
            let isInPlace = !directory.awaitsSecondCopy && isCurrent(target)
            report(targetRemains: !isInPlace) { ($0.state, $0.error) = (.failed, error.description) }
        }
    }

    private func isCurrent(_ target: Choice) -> Bool { (current.type, current.name) == (target.type, target.name) }

    private func report(targetRemains: Bool, _ update: (inout BackendChange) -> Void) {
        let change = state.update { state -> BackendChange? in
            guard var change = state.change else { return nil }
            update(&change)
            state.change = change
            if !targetRemains { state.target = nil }
            return change
        }
        if let change { settings.notify(change) }
    }

    /// Copies the data to its other location (the staging directory or the data directory), and deletes it from the
    /// current location.
    private func move(to target: Choice, _ space: SpaceCheck, percents: Range<Int>) throws(StorageError) {
        // If an earlier switch to a copy has an unknown outcome, the next start may use the other location, so that
        // location must not be touched.
        guard try !backend.dropCopy().isNeeded else {
            throw StorageError(.poisoned, "an earlier attempt could not be recorded; restart the node")
        }
        try directory.removeLeftovers(find: settings.findLeftover)
        let previous: any StorageBackend
        do throws(StorageError) {
            guard try beginCopy(to: target, space) else { return try stayOnNamedStore() }
            previous = try completeCopy(to: target, space, percents: percents)
        } catch {
            let (copy, isNeeded) = try backend.dropCopy()
            if isNeeded { try copy?.close() } else { try discard(copy) }
            throw error
        }
        state.update { $0.current = target }
        try discard(previous)
    }

    /// Handles a change whose target turns out to be the store that is already in use, because the backend's options
    /// fix the store's location. Completes the change if only the second copy remained.
    /// - Throws: `.unsupported` if the first copy has not been made.
    private func stayOnNamedStore() throws(StorageError) {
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
    private func openCopy(to target: Choice, in path: String) throws(StorageError) -> (any StorageBackend)? {
        let copy: any StorageBackend
        do throws(StorageError) {
            copy = try target.open(path)
        } catch {
            guard error.code == .inUse, isCurrent(target) else { throw error }
            return nil
        }
        let ownership = StoreOwnership(of: copy, partitions: settings.partitions)
        var isOwn: Bool = false
        do throws(StorageError) {
            if let isEmpty = try inspect(ownership, of: target) {
                isOwn = true
                // Wipe the records of an interrupted copy, because some may have been deleted from the source since the
                // interruption.
                if !isEmpty { try copy.apply((0..<settings.partitions).map { .wipe(PartitionID(UInt16($0))) }) }
                try ownership.claim(for: directory.identity)
                return copy
            }
        } catch {
            if isOwn, error.code != .foreign { try discard(copy) } else { try copy.close() }
            throw error
        }
        try copy.close()
        return nil
    }

    /// Checks whether the target's store may be used for a copy.
    /// - Returns: whether the store is empty, or `nil` if it is the store that is in use.
    /// - Throws: `.foreign` if the store has data that is not from an interrupted copy.
    private func inspect(_ ownership: StoreOwnership, of target: Choice) throws(StorageError) -> Bool? {
        // Read the source's state first. If a node has served from the source, and afterwards the target shows that no
        // node has served from it, the two cannot be the same store.
        let sourceHasServed: Bool = try StoreOwnership(of: backend, partitions: 0).content().hasServed
        let found: StoreOwnership.Content = try ownership.check(for: directory.identity)
        guard found.owner != nil else { return true }
        if isCurrent(target) { return nil }
        guard sourceHasServed, !found.hasServed else { throw StoreOwnership.notEmpty }
        return false
    }

    /// Creates the empty copy, and runs all checks that are possible before records are copied.
    /// - Returns: `false` if there is no second store; see `openCopy`.
    private func beginCopy(to target: Choice, _ space: SpaceCheck) throws(StorageError) -> Bool {
        try space.require(SpaceCheck.estimate(backend, partitions: settings.partitions))
        let path = try directory.makeCopyPath()
        guard let copy = try openCopy(to: target, in: path) else { return false }
        try backend.beginCopy(to: copy, partitions: settings.partitions, limits: settings.limits)
        guard backend.capabilities.durable, copy.capabilities.durable else {
            throw StorageError(.unsupported, "both backends must store their data on disk; restore the previous type")
        }
        try directory.requireNoNameConflicts(forCopyIn: path, of: target.files, replacing: current.files)
        return true
    }

    /// Fills and verifies the copy, and switches to it at the end of a flush. Returns the previous backend.
    private func completeCopy(to target: Choice, _ space: SpaceCheck, percents: Range<Int>) throws(StorageError)
        -> any StorageBackend
    {
        let work = 2 * Double(max(1, try backend.statistics().keys))
        while !state.look({ $0.isStopping }) {
            try space.require(0)
            let (stage, handled) = try backend.withCopy { copy throws(StorageError) in
                try copy.step()
                return (copy.stage, copy.handledRecords)
            }
            let share = min(1, Double(handled) / work)
            state.look { $0.change?.percent = percents.lowerBound + Int(share * Double(percents.count - 1)) }
            if stage == .copied {
                try backend.reopenCopy { () throws(StorageError) in
                    try target.open(directory.moveCopyToUnusedLocation(target.files))
                }
            } else if stage == .verified {
                if let previous = try switchOver(to: target, space) { return previous }
                _ = state.wait(milliseconds: 2) { $0.isStopping ? () : nil }
            }
        }
        throw Self.stopped
    }

    private func switchOver(to target: Choice, _ space: SpaceCheck) throws(StorageError) -> (any StorageBackend)? {
        if !directory.currentMarker.isStaged {
            // Check that the second copy will fit. It will be as large as the first copy, and can use the space that
            // deleting the original frees.
            let size = try backend.withCopy { copy throws(StorageError) in try copy.target.statistics().bytesOnDisk }
            try space.require(size - min(size, backend.statistics().bytesOnDisk))
        }
        return try backend.switchToCopy(nodeNames: settings.metadataNames) { () throws(StorageError) in
            try directory.switchLocation(toBackend: target.type)
        }
    }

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
