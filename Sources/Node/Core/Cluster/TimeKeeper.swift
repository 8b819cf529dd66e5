import KVPeers
import KVProtocols
import KVReplication
import KVStorage

/// Runs `ClusterTime` on the node's links, and sets the node's `ClusterClock` to the result.
///
/// A starting node has only its wall clock, which may be wrong. Its query is among the first messages on each link, so
/// the reading arrives before any vote that could make it a leader. Until then it forwards no operation either.
final class TimeKeeper {
    /// How long a starting node that can elect itself waits for a reading first.
    private static let startTimeoutMilliseconds: UInt64 = 1_000
    /// An expiry that a wall clock has shifted by more than this is not written.
    private static let toleranceMilliseconds: UInt64 = 500

    private let context: CoreContext
    private let cluster: ClusterState
    private let peers: Peers
    private let operations: OperationRunner
    private let startedAt: UInt64
    private var time: ClusterTime
    private var wasEnabled = false

    init(_ saved: SavedTime?, context: CoreContext, cluster: ClusterState, peers: Peers, operations: OperationRunner) {
        self.context = context
        self.cluster = cluster
        self.peers = peers
        self.operations = operations
        startedAt = context.now
        let isSameBoot: Bool = saved?.bootID != nil && saved?.bootID == context.clock.cluster.bootID
        time = ClusterTime(
            lastKnownTime: min(saved?.time ?? 0, .max / 1_000) * 1_000, lastOffset: isSameBoot ? saved?.offset : nil,
            now: Self.read(context.clock.cluster))
    }

    private var isEnabled: Bool { cluster.level >= ClusterLevel.cuts && cluster.map?.nodes.count ?? 0 > 1 }

    var allowsElections: Bool {
        guard context.now < startedAt + Self.startTimeoutMilliseconds, time.offset == nil, isEnabled,
            let policy = cluster.map?.policy
        else { return true }
        return min(policy.read, policy.write) > 1 || members.clockCount < 3
    }

    func peerConnected(_ peer: NodeID) {
        guard isEnabled else { return }
        peers.post(.time(time.connect(to: peer, now: Self.read(context.clock.cluster))), to: peer)
    }

    func receive(_ message: TimeMessage, from peer: NodeID) {
        let now: ClusterTime.Now = Self.read(context.clock.cluster)
        switch message {
        case .query(let sentAt, let hasStepped):
            peers.post(.time(time.respond(sentAt: sentAt, hasStepped: hasStepped, now: now)), to: peer)
        case .reading(let queriedAt, let wall, let agreed):
            time.receive(queriedAt: queriedAt, wall: wall, agreed: agreed, from: peer, now: now, members)
            operations.awaitsClusterTime = false
            publish()
        }
    }

    func tick() {
        // Operations that are in flight when an upgrade is finalized continue.
        if cluster.map != nil, cluster.level < ClusterLevel.cuts { operations.awaitsClusterTime = false }
        if isEnabled, !wasEnabled { peers.connected.sorted().forEach(peerConnected) }
        wasEnabled = isEnabled
        guard isEnabled || time.offset != nil else { return }
        let now: ClusterTime.Now = Self.read(context.clock.cluster)
        guard isEnabled else {
            // The last node of a cluster has nothing to check a carried time against.
            time = ClusterTime(lastKnownTime: 0, now: now)
            return publish()
        }
        guard time.needsTick(now: now) else { return }
        for query in time.tick(now: now, members) { peers.post(.time(query.message), to: query.to) }
        publish()
    }

    private func publish() {
        let error: UInt64 = context.set(clusterTimeOffset: time.offset, isAgreed: time.isAgreed)
        if error > Self.toleranceMilliseconds { operations.rejectWritesWithExpiry() }
    }

    /// With `isolate_zones`, a zone is a machine.
    private var members: ClusterTime.Members {
        let nodes: [NodeInfo] = cluster.map?.nodes ?? []
        let machines: [NodeID: String] =
            context.settings.isolatesZones ? Dictionary(nodes.map { ($0.id, $0.zone) }) { $1 } : [:]
        return ClusterTime.Members(
            me: cluster.me, connected: peers.connected.sorted(), machines: machines,
            clockCount: machines.isEmpty ? nodes.count : Set(machines.values).count)
    }

    /// Reads both clocks, and again if the thread was interrupted between them.
    private static func read(_ clock: ClusterClock) -> ClusterTime.Now {
        var (boot, wall): (UInt64, UInt64) = (0, 0)
        for _ in 0..<3 {
            (boot, wall) = (clock.bootMicroseconds(), clock.wallMicroseconds())
            if clock.bootMicroseconds() <= boot + UInt64(ClusterTime.precision) { break }
        }
        return ClusterTime.Now(boot: boot, wall: wall)
    }
}
