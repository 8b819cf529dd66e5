public import KVProtocols

/// A node's storage: a journal (write-ahead log) and an overlay (write buffer in memory) in front of a backend.
///
/// **Threads:** it is confined to the thread of the node's core. The threads of the journal, the flusher and the scrub
/// report through `notify`, which must not block. The core calls `handle` with each event, preserving the order of each
/// thread's events.
///
/// **Visibility:** a staged change is immediately visible to every later read.
///
/// **Durability:** an entry is durable once `durable` has reached the value that `appended` had after staging it.
/// Entries become durable in the order in which they were staged, and exactly a prefix of them, at least up to
/// `durable`, survives a crash.
///
/// **Cost:** staging and reads of overlaid keys are lookups in memory; other reads cost as much as the backend's.
///
/// **Bounds:** the caller stops staging for clients while `isOverLimit` is true.
public final class NodeStorage {
    /// Sizes and times; the defaults fit a node of a cluster.
    public struct Settings: Sendable {
        /// The key of the digests' hash, derived from the cluster's name and the same on every node. When it has
        /// changed since the last start, digests are recomputed.
        public var seed: UInt64
        /// Size of a journal segment. Two or more exist at any time.
        public var segmentBytes: Int
        /// Estimated memory of the overlay above which `isOverLimit` is true.
        public var overlayLimitBytes: Int
        /// How long the first change waits for others before a flush, in milliseconds.
        public var flushDelayMilliseconds: UInt64
        /// The maximum number of operations per backend batch (related metadata may be added). With many keys, each
        /// operation changes a different page, and the journal's next sync waits until the disk has written them all.
        /// LMDB also keeps memory for as many pages as any batch has changed.
        public var flushOperations: Int
        /// The maximum number of key and value bytes per backend batch, unless a single record is larger: the journal
        /// waits for these, too.
        public var flushBytes: Int
        /// How long the journal and the flusher wait before they try a full disk again, in milliseconds.
        public var retryMilliseconds: Int
        /// The scrub's read rate, in bytes per second. Each record counts as 8 KiB more than its size. 0 disables the
        /// scrub.
        public var scrubBytesPerSecond: Int
        /// The minimum time from the beginning of one scrub pass to the next, in milliseconds.
        public var scrubPassMilliseconds: UInt64
        /// The free bytes on the data directory's disk below which `isDiskLow` is true. 0 disables this check. See
        /// `Reserves.disk`.
        public var reserveBytes: Int
        package var reserves = Reserves.largest

        public init(
            seed: UInt64, segmentBytes: Int = 64 << 20, overlayLimitBytes: Int = 64 << 20,
            flushDelayMilliseconds: UInt64 = 50, flushOperations: Int = 512, flushBytes: Int = 1 << 20,
            retryMilliseconds: Int = 200, scrubBytesPerSecond: Int = 0, scrubPassMilliseconds: UInt64 = 30_000,
            reserveBytes: Int = 0
        ) {
            self.seed = seed
            self.segmentBytes = segmentBytes
            self.overlayLimitBytes = overlayLimitBytes
            self.flushDelayMilliseconds = flushDelayMilliseconds
            self.flushOperations = flushOperations
            self.flushBytes = flushBytes
            self.retryMilliseconds = retryMilliseconds
            self.scrubBytesPerSecond = scrubBytesPerSecond
            self.scrubPassMilliseconds = scrubPassMilliseconds
            self.reserveBytes = reserveBytes
        }
    }

    let settings: Settings
    let directory: DataDirectory
    let backend: any StorageBackend
    let view: StorageView
    let journal: JournalThread
    let flusher: FlusherThread
    /// `nil` when scrubbing is turned off.
    let scrub: ScrubThread?
    /// Set at the end of `init`.
    let expiry: ExpirySearch?
    /// Set before a flush begins and cleared after it ends. Also set after a crash while the backend has part of one.
    let flushFlag: FlushFlag
    var isScrubPaused = false

    /// Frames that are complete but not yet submitted, and the frame to which entries are appended.
    var sealed: [JournalFrame] = []
    var frame: JournalFrame
    /// The size of the entries that were staged since the storage was opened.
    var stagedBytes: Int = 0
    package internal(set) var unapplied: UnappliedWrites
    /// A backend with atomic batches keeps its records in a few files. Any other may need an inode for each.
    let usesFilePerRecord: Bool

    /// The position of the last staged entry. It counts entries, and only grows over the life of the data directory,
    /// even across restarts.
    public internal(set) var appended: UInt64
    /// Every entry up to this position is on disk.
    public internal(set) var durable: UInt64
    /// The failure after which entries no longer become durable, if any. The node then acknowledges nothing until it is
    /// restarted.
    public internal(set) var failure: StorageError?
    /// The reason why the disk does not accept writes, if any. The node is then degraded, but its data is safe and it
    /// recovers automatically.
    public var degradation: StorageError? {
        let isShort: Bool = directory.ballast.isShort
        assert(degradations.hasReason == (degradations.reason(isBallastShort: false) != nil))
        return isShort || degradations.hasReason ? degradations.reason(isBallastShort: isShort) : nil
    }
    /// The error while the backend hangs in a call. No event reports that.
    public var hang: StorageError? { degradations.hangDegradation }
    var degradations: Degradation
    /// The free bytes inside the backend's files, as of the last `statistics`.
    var reusableBytes = 0
    var moveSpace = MoveSpace()
    /// The part of the unflushed writes that was accepted while the disk had space.
    var backlogWithSpace = 0
    /// The timeout of a batch. By default a batch has at most 512 records, or 4,096 at the highest urgency
    /// (`FlushPacing.growth`), so no working disk takes this long.
    var longestBatch = Duration.seconds(5)
    /// Whether the disk is full or has less free space than `Settings.reserveBytes`, while the journal still accepts
    /// entries. Writes that add data should then be rejected, to leave space for deletes and repairs. Updated by
    /// `statistics`; it ends when a quarter more than the reserve is free.
    public var isDiskLow: Bool { degradations.isDiskLow(isBallastShort: directory.ballast.isShort) }

    /// The position up to which the backend has everything.
    var flushed: UInt64
    /// Waits until the journal is durable up to its position.
    var pendingJob: FlushJob?
    var schedule: FlushSchedule
    package var nowMilliseconds: UInt64 { schedule.nowMilliseconds }
    var isStopped = false
    /// The level to which the data directory has been raised since it was opened.
    var raisedLevel: Int?
    /// The partitions in which the backend had lost or reverted data when it was opened.
    public let changedPartitions: [PartitionID]
    /// As of the last flush that began.
    var manifest: StorageManifest

    /// Opens the storage in `directory`: reads the backend's metadata and replays the journal. The backend must have
    /// been opened in the same directory, and belongs to this storage from now on.
    ///
    /// Cost: O(entries that the backend lacks); after a crash during a flush also O(keys) of the partitions that it
    /// touched.
    /// - Throws: `.damaged` if acknowledged entries may be missing, `.foreign` if the backend, the journal and
    ///   `partitions` do not belong together, `.full` if there is no space for the journal, or the backend's errors.
    ///   The caller then still has to close `backend` and `directory`.
    public convenience init(
        directory: DataDirectory, backend: any StorageBackend, partitions: Int, settings: Settings,
        notify: @escaping @Sendable (StorageEvent) -> Void
    ) throws(StorageError) {
        try self.init(
            directory: directory, backend: backend, partitions: partitions, settings: settings, driver: .threads,
            notify: notify)
    }

    /// Opens a storage without threads. Its journal and its flusher work only in `runWorkers`.
    package convenience init(
        stepped directory: DataDirectory, backend: any StorageBackend, partitions: Int, settings: Settings,
        clock: NodeClock,
        notify: @escaping @Sendable (StorageEvent) -> Void
    ) throws(StorageError) {
        try self.init(
            directory: directory, backend: backend, partitions: partitions, settings: settings, driver: .caller,
            clock: clock,
            notify: notify)
    }

    package func runWorkers() {
        journal.runWhileBusy()
        flusher.runWhileBusy()
    }

    init(
        directory: DataDirectory, backend: any StorageBackend, partitions: Int, settings: Settings,
        driver: WorkerDriver,
        clock: NodeClock = .system, versionCache: VersionCache? = nil,
        notify: @escaping @Sendable (StorageEvent) -> Void
    ) throws(StorageError) {
        self.settings = settings
        self.directory = directory
        self.backend = backend
        unapplied = UnappliedWrites(minimumBytes: directory.ballast.pieceBytes)
        usesFilePerRecord = backend.capabilities.durable && !backend.capabilities.atomicBatches
        degradations = Degradation(path: directory.path)
        schedule = FlushSchedule(flushDelayMilliseconds: settings.flushDelayMilliseconds)
        var opening = try StorageOpening(
            backend: backend, partitions: partitions, seed: settings.seed, directory: directory.identity,
            versionCache: versionCache)
        let recovered = try opening.replay(directory.journal, segmentBytes: settings.segmentBytes)
        view = opening.view
        manifest = StorageManifest(opening.view)
        changedPartitions = opening.changed.sorted().map { PartitionID(UInt16($0)) }
        let ballast = directory.ballast
        ballast.measureFreeSpace()
        let core = try Journal(
            recovered, segmentBytes: settings.segmentBytes,
            reserveLengths: settings.reserves.journalLengths(volume: ballast.space?.volume ?? 0),
            unit: ballast.pieceBytes, clock: clock, relieve: { ballast.give() })
        appended = core.durable
        durable = core.durable
        flushed = opening.applied ?? core.durable
        frame = JournalFrame(firstPosition: core.durable + 1)
        journal = try JournalThread(
            core, driver: driver, retryMilliseconds: settings.retryMilliseconds, ballast: ballast, notify: notify)
        do {
            flusher = try FlusherThread(
                backend, driver: driver, retryMilliseconds: settings.retryMilliseconds, ballast: ballast,
                clock: clock, notify: notify)
        } catch {
            try journal.finish(applied: nil)
            throw error
        }
        flushFlag = FlushFlag(!view.active.isEmpty)
        var search: ExpirySearch?
        do {
            search = try ExpirySearch(backend, partitions: partitions, driver: driver, clock: clock, report: notify)
            scrub = try NodeStorage.makeScrub(
                backend, partitions: partitions, settings: settings, sign: flushFlag, driver: driver, clock: clock,
                notify: notify)
        } catch {
            search?.finish()
            _ = try flusher.finish(abandoning: true)
            try journal.finish(applied: nil)
            throw error
        }
        expiry = search
        view.prefetcher.enable(driver: driver, clock: clock) { notify(.prefetched) }
        journal.release(upTo: flushed)
    }

    deinit {
        // If the storage was not stopped, the journal keeps the entries that the backend lacks, as after a crash.
        if !isStopped { abandon() }
    }
}
