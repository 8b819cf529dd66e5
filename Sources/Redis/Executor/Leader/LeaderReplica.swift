import KVOperations
import KVProtocols
import KVRedisCommands

/// The leader's replica, as commands see it. It may lack committed keys until a barrier has completed. A barrier is an
/// operation whose success shows that the replica has every committed key.
final class LeaderReplica {
    /// One job's view of the database. A job is a group commit or a background task. If a `WriteSet` (a commit too
    /// large for one transaction) is waiting for disk space, the view includes its writes.
    struct View {
        let keyspace: Keyspace
        let source: CancellableSource
        let pendingWritesView: PendingView?
    }

    /// How many milliseconds scans wait for a new leader to sync before they fail.
    private static let barrierTimeout: UInt64 = 1_000

    private let host: any ApplicationHost
    private let layout: KeyLayout
    private let limits: CommandLimits
    private let writeSetDriver: WriteSetDriver
    private var random: SplitMix64
    /// The time since which the replica may lack committed keys; `nil` once a barrier has shown that it is complete.
    private var incompleteSince: UInt64?
    private var isBarrierPending = false

    init(
        host: any ApplicationHost, layout: KeyLayout, limits: CommandLimits, writeSetDriver: WriteSetDriver,
        random: SplitMix64
    ) {
        self.host = host
        self.layout = layout
        self.limits = limits
        self.writeSetDriver = writeSetDriver
        self.random = random
        incompleteSince = host.now
    }

    var isComplete: Bool { incompleteSince == nil }

    /// Requires a new barrier, because the transaction may have committed keys that the replica lacks.
    func recordUnknownOutcome() { incompleteSince = host.now }

    /// Submits a barrier if one is needed.
    func tick() {
        guard let since = incompleteSince, !isBarrierPending else { return }
        isBarrierPending = true
        host.submit(.barrier) { [self] outcome in
            isBarrierPending = false
            if outcome == .barrierPassed, incompleteSince == since { incompleteSince = nil }
        }
    }

    func makeView() -> View {
        let wallMilliseconds: UInt64 = host.wallMilliseconds
        let scanPolicy: LeaderSource.ScanPolicy =
            incompleteSince.map { host.now < $0 + Self.barrierTimeout ? .deferred : .rejected }
            ?? .allowed(wallTime: wallMilliseconds)
        let source = CancellableSource(LeaderSource(host.reader, scanPolicy: scanPolicy))
        let pendingWritesView: PendingView? = writeSetDriver.pendingWrites.map {
            PendingView($0, over: source, in: layout, wallMilliseconds: wallMilliseconds)
        }
        let records = RecordSet(source: pendingWritesView ?? source, now: wallMilliseconds, limits: limits)
        records.isComparisonExempt = pendingWritesView?.isPending
        let keyspace = Keyspace(records: records, layout: layout, seed: random.next())
        keyspace.allowsBlindWrites = isComplete
        keyspace.pendingWriteSetID = writeSetDriver.pendingWrites?.id
        return View(keyspace: keyspace, source: source, pendingWritesView: pendingWritesView)
    }

    /// A source for a job that does only point reads.
    func makeSourceWithoutScans() -> CancellableSource {
        CancellableSource(LeaderSource(host.reader, scanPolicy: .rejected))
    }
}
