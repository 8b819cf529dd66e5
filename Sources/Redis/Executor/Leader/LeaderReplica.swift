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
        let pending: PendingView?
    }

    /// How many milliseconds scans wait for a new leader to sync before they fail.
    private static let barrierTimeout: UInt64 = 1_000

    private let host: any ApplicationHost
    private let layout: KeyLayout
    private let limits: CommandLimits
    private let writeSets: WriteSetDriver
    private var random: SplitMix64
    /// The time since which the replica may lack committed keys; `nil` once a barrier has shown that it is complete.
    private var incompleteSince: UInt64?
    private var isBarrierPending = false

    init(
        host: any ApplicationHost, layout: KeyLayout, limits: CommandLimits, writeSets: WriteSetDriver,
        random: SplitMix64
    ) {
        self.host = host
        self.layout = layout
        self.limits = limits
        self.writeSets = writeSets
        self.random = random
        incompleteSince = host.now
    }

    var isComplete: Bool { incompleteSince == nil }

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
        let scans: LeaderSource.ScanPolicy =
            incompleteSince.map { host.now < $0 + Self.barrierTimeout ? .deferred : .rejected }
            ?? .allowed(wall: wallMilliseconds)
        let source = CancellableSource(LeaderSource(host.reader, scanPolicy: scans))
        let pending: PendingView? = writeSets.pendingWrites.map {
            PendingView($0, over: source, in: layout, wallMilliseconds: wallMilliseconds)
        }
        let records = RecordSet(source: pending ?? source, now: wallMilliseconds, limits: limits)
        records.isComparisonExempt = pending?.isPending
        let keyspace = Keyspace(records: records, layout: layout, seed: random.next())
        keyspace.allowsBlindWrites = isComplete
        (keyspace.clusterLevel, keyspace.pendingWriteSetID) = (host.clusterLevel, writeSets.pendingWrites?.id)
        keyspace.storesTasksOnFullDisk = host.acceptsReclaimNotesWhenFull
        return View(keyspace: keyspace, source: source, pending: pending)
    }

    /// A source for a job that does only point reads.
    func makeSourceWithoutScans() -> CancellableSource {
        CancellableSource(LeaderSource(host.reader, scanPolicy: .rejected))
    }
}
