public import KVProtocols

/// A node's storage: a journal (write-ahead log) and an overlay (write buffer in memory) in front of a backend.
///
/// **Threads:** the storage is confined to the node's event loop. The threads of the journal, the flusher and the scrub
/// (a background integrity check) report events through `notify`, which must not block. The event loop calls `handle`
/// with each event, preserving the order of each thread's events.
///
/// **Visibility:** a change is *staged* when it has been added to the overlay and queued as a journal entry. A staged
/// change is immediately visible to every later read.
///
/// **Durability:** an entry's position is the value of `appendedPosition` right after the entry was staged. The entry
/// is durable once `durablePosition` has reached that position. Entries become durable in the order in which they were
/// staged. The entries that survive a crash are always a prefix of the staged entries, and include all up to
/// `durablePosition`.
///
/// **Cost:** staging a change and reading a key that is in the overlay are lookups in memory. Other reads cost as much
/// as a read from the backend.
///
/// **Bounds:** the caller must not stage clients' writes while `isOverOverlayLimit` is true.
public final class NodeStorage {
    /// The storage's size limits and intervals. The defaults suit a node in a cluster.
    public struct Settings: Sendable {
        /// The seed of the hash function for partition digests. It is derived from the cluster's name, and is the same
        /// on every node. If the seed has changed since the last start, the digests are recomputed.
        public var seed: UInt64
        /// The size of a journal segment file. If the disk has space, the journal keeps at least two files of this
        /// size, counting spare files that are not in use yet.
        public var segmentBytes: Int
        /// The limit for the overlay's estimated memory. Above it, `isOverOverlayLimit` is true.
        public var overlayLimitBytes: Int
        /// How long a flush is delayed after the first unflushed change, to collect further changes, in milliseconds.
        public var flushDelayMilliseconds: UInt64
        /// The maximum number of operations per backend batch, not counting related metadata.
        ///
        /// Batches must be small because in a large store each operation changes a different page, and the journal's
        /// next sync waits until the disk has written all those pages. LMDB also retains memory for as many pages as
        /// its largest batch has changed.
        public var flushOperations: Int
        /// The maximum total size of the keys and values in a backend batch, unless a single record is larger. Like
        /// `flushOperations`, it limits how long a batch delays the journal's next sync.
        public var flushBytes: Int
        /// How long the journal and the flusher wait before they retry a write to a full disk, in milliseconds.
        public var retryMilliseconds: Int
        /// The scrub's read rate, in bytes per second. Each record counts as its size plus 8 KiB. A rate of 0 disables
        /// the scrub.
        public var scrubBytesPerSecond: Int
        /// The minimum time from the beginning of one scrub pass to the next, in milliseconds.
        public var scrubPassMilliseconds: UInt64
        /// The disk reserve: `isDiskLow` is true when the data directory's disk has fewer free bytes than this.
        /// 0 disables the check. See `Reserves.diskReserveBytes`.
        public var reserveBytes: Int
        package var reserves = Reserves.maximum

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
    package let clock: NodeClock
    let directory: DataDirectory
    let backend: any StorageBackend
    /// The data as reads see it: the overlay on top of the backend.
    let view: StorageView
    let journal: JournalThread
    let flusher: FlusherThread
    let notify: @Sendable (StorageEvent) -> Void
    /// The scrub's thread; `nil` when scrubbing is turned off.
    let scrub: ScrubThread?
    /// The background search for expired values. It is set at the end of `init`.
    let expirySearch: ExpirySearch?
    /// Whether the backend may hold a partial flush. The flag is set before a flush begins and cleared after it ends.
    /// It is also set at startup if a crash may have interrupted a flush.
    let flushInProgress: FlushInProgressFlag
    var isScrubPaused = false

    /// The journal frames (batches of entries) that are complete but have not been submitted to the journal. New
    /// entries are appended to `currentFrame`.
    var sealedFrames: [JournalFrame] = []
    var currentFrame: JournalFrame
    /// The total size of the entries that were staged since the storage was opened.
    var stagedBytes: Int = 0
    package internal(set) var unappliedWrites: UnappliedWrites
    /// Whether the backend may need an inode for each record. This is assumed for any durable backend without atomic
    /// batches; a backend with atomic batches keeps its records in a few files.
    let usesFilePerRecord: Bool

    /// The journal position of the last staged entry. Positions count entries, and never decrease over the life of the
    /// data directory, even across restarts.
    public internal(set) var appendedPosition: UInt64
    /// The position up to which every entry is on disk.
    public internal(set) var durablePosition: UInt64
    /// The fatal error that stopped entries from becoming durable, if any. The node then acknowledges nothing until it
    /// is restarted.
    public internal(set) var failure: StorageError?
    /// The reason why the disk temporarily does not accept writes, if any. The node is then degraded, but its data is
    /// safe and it recovers automatically.
    public var degradation: StorageError? {
        let isShort: Bool = directory.ballast.isShort
        assert(degradationReasons.hasReason == (degradationReasons.reason(isBallastShort: false) != nil))
        return isShort || degradationReasons.hasReason ? degradationReasons.reason(isBallastShort: isShort) : nil
    }
    /// The error while a call to the backend is hung, and otherwise `nil`. No `StorageEvent` reports a hang.
    public var backendHangError: StorageError? { degradationReasons.hangDegradation }
    var degradationReasons: DegradationReasons
    var space: SpaceAccount
    /// The time after which a backend batch is considered hung. By default a batch has at most 512 records, or 4,096 at
    /// the highest urgency (`FlushPacing.urgentBatchFactor`), so no working disk takes this long.
    var batchTimeout = Duration.seconds(5)
    /// Whether the disk is full or has less free space than the disk reserve (`Settings.reserveBytes`), but the journal
    /// still accepts entries. Writes that add data should then be rejected, to leave space for deletes and repairs.
    /// `statistics` updates this property, which becomes false when free space reaches 125% of the disk reserve, or
    /// 100% after more than half of the data is deleted.
    public var isDiskLow: Bool { degradationReasons.isDiskLow(isBallastShort: directory.ballast.isShort) }

    /// The position up to which the backend has every entry.
    var flushedPosition: UInt64
    /// The next flush, while it waits for the journal to make its entries durable.
    var pendingFlushJob: FlushJob?
    var flushSchedule: FlushSchedule
    package var nowMilliseconds: UInt64 { flushSchedule.nowMilliseconds }
    var isStopped = false
    /// The partitions in which the backend was found at startup to have lost or reverted data.
    public let inconsistentPartitions: [PartitionID]
    /// See `KeyFileCheck.disownedKeys`.
    let disownedKeys: [Key]
    /// The checksums of all partitions as of the start of the latest flush.
    var manifest: StorageManifest

    /// Opens the storage in `directory`: reads the backend's metadata and replays the journal. The backend must have
    /// been opened in the same directory, and belongs to this storage from now on.
    ///
    /// Cost: O(entries that the backend lacks). After a crash during a flush, also O(keys) for each partition that the
    /// flush changed.
    /// - Throws: `.damaged` if acknowledged entries may be missing, `.foreign` if the backend, the journal and
    ///   `partitions` do not belong together, `.full` if there is no space for the journal, or the backend's errors.
    ///   After an error, the caller still has to close `backend` and `directory`.
    public convenience init(
        directory: DataDirectory, backend: any StorageBackend, partitions: Int, settings: Settings,
        notify: @escaping @Sendable (StorageEvent) -> Void
    ) throws(StorageError) {
        try self.init(
            directory: directory, backend: backend, partitions: partitions, settings: settings, driver: .threads,
            notify: notify)
    }

    /// Opens a storage without threads. The journal and the flusher run only during calls of `runWorkers`.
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
        self.clock = clock
        self.notify = notify
        unappliedWrites = UnappliedWrites(minimumBytes: directory.ballast.fileBytes)
        usesFilePerRecord = backend.capabilities.durable && !backend.capabilities.atomicBatches
        degradationReasons = DegradationReasons(path: directory.path)
        flushSchedule = FlushSchedule(flushDelayMilliseconds: settings.flushDelayMilliseconds)
        var recovery = try StorageRecovery(
            backend: backend, partitionCount: partitions, seed: settings.seed, directoryID: directory.identity,
            versionCache: versionCache)
        let recovered = try recovery.replay(directory.journal, segmentBytes: settings.segmentBytes)
        view = recovery.view
        manifest = StorageManifest(recovery.view)
        inconsistentPartitions = recovery.inconsistentPartitions.sorted().map { PartitionID(UInt16($0)) }
        disownedKeys = recovery.keyFileCheck?.disownedKeys ?? []
        let ballast = directory.ballast
        ballast.measureFreeSpace()
        let recoveredJournal = try Journal(
            recovered, segmentBytes: settings.segmentBytes,
            reserveLengths: settings.reserves.journalReserveSizes(
                volumeBytes: ballast.lastMeasurement?.volumeBytes ?? 0),
            reserveUnitBytes: ballast.fileBytes, clock: clock, freeBallast: { ballast.freeSome() })
        appendedPosition = recoveredJournal.durablePosition
        durablePosition = recoveredJournal.durablePosition
        flushedPosition = recovery.appliedPosition ?? recoveredJournal.durablePosition
        currentFrame = JournalFrame(firstPosition: recoveredJournal.durablePosition + 1)
        journal = try JournalThread(
            recoveredJournal, driver: driver, retryMilliseconds: settings.retryMilliseconds, ballast: ballast,
            notify: notify)
        do {
            flusher = try FlusherThread(
                backend, driver: driver, retryMilliseconds: settings.retryMilliseconds, ballast: ballast,
                clock: clock, notify: notify)
        } catch {
            try journal.finish(flushedPosition: nil)
            throw error
        }
        space = SpaceAccount(settings: settings, ballast: ballast, journal: journal, view: view)
        flushInProgress = FlushInProgressFlag(!view.active.isEmpty)
        var search: ExpirySearch?
        do {
            search = try ExpirySearch(backend, partitions: partitions, driver: driver, clock: clock, report: notify)
            scrub = try NodeStorage.makeScrub(
                backend, partitions: partitions, settings: settings, flushInProgress: flushInProgress, driver: driver,
                clock: clock,
                notify: notify)
        } catch {
            search?.finish()
            _ = try flusher.finish(abandoning: true)
            try journal.finish(flushedPosition: nil)
            throw error
        }
        expirySearch = search
        view.prefetcher.enable(driver: driver, clock: clock) { notify(.prefetched) }
        journal.release(upTo: flushedPosition)
    }

    deinit {
        // If the storage was not stopped, the journal keeps the entries that the backend lacks, as after a crash.
        if !isStopped { abandon() }
    }
}
