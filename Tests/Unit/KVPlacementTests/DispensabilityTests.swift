import KVPlacement
import KVProtocols
import Testing

/// Whether four nodes can do without node 1, which shares its only partition with nodes 2 and 3.
@Suite struct DispensabilityTests {
    private typealias Obstacle = Dispensability.Obstacle

    private struct Cluster {
        var membership = Membership(initial: [NodeID(1), NodeID(2), NodeID(3)])
        var leader: MovePlanner.LeaderStatus? = .init(epoch: 1, isSynced: true)
        /// Node 2.
        var peer = Dispensability.Node(condition: .up, lastHeartbeatAt: 101)
    }

    private func row(
        _ name: Comment, wipe: Obstacle? = nil, rejoin: Obstacle? = nil, drain: Obstacle? = nil, stop: Obstacle? = nil,
        _ change: (inout Cluster) -> Void
    ) {
        var cluster = Cluster()
        let healthy = cluster.peer
        change(&cluster)
        let rules = Dispensability(
            partitions: [cluster.membership], policy: .standard,
            nodes: [NodeID(1): healthy, NodeID(2): cluster.peer, NodeID(3): healthy, NodeID(4): healthy],
            leaders: [cluster.leader])
        let purposes: [Dispensability.Purpose] = [.wipe, .rejoin(lossNoticedAt: 100), .drain, .stop]
        let obstacles = purposes.map { rules.obstacle(to: $0, NodeID(1)) }
        #expect(obstacles == [wipe, rejoin, drain, stop], name)
    }

    @Test func wipeRejoinDrainAndStopEachHaveTheirOwnRule() {
        let peer = NodeID(2)
        let unhealthy = Obstacle.unhealthy(partition: 0, peer)
        let unreadable = Obstacle.noReadQuorum(partition: 0)
        let fewNodes = Obstacle.tooFewNodes(remaining: 2, needed: 3)
        let fewReplicas = Obstacle.tooFewReplicas(partition: 0)
        let outage = Obstacle.noQuorum(partitions: 1)
        row("healthy") { _ in }
        row("peer down", wipe: unhealthy, rejoin: unreadable, drain: fewNodes, stop: outage) {
            $0.peer.condition = .down
        }
        row("peer suspect", wipe: unhealthy) { $0.peer.condition = .suspect }
        row("peer full", wipe: unhealthy, drain: fewNodes) { $0.peer.isDegraded = true }
        row("peer hung", wipe: unhealthy, drain: fewNodes, stop: outage) {
            ($0.peer.isDegraded, $0.peer.isUnresponsive) = (true, true)
        }
        row("peer draining", drain: fewNodes) { $0.peer.isDraining = true }
        row("peer rejected", rejoin: unreadable) { $0.peer.isRejected = true }
        row("peer silent since the loss", rejoin: unreadable) { $0.peer.lastHeartbeatAt = 100 }
        row("peer without a heartbeat", rejoin: unreadable) { $0.peer.lastHeartbeatAt = nil }
        row("peer corrupt", wipe: .quarantined(partition: 0, peer), rejoin: unreadable, stop: outage) {
            $0.peer.quarantinedPartitions = [0]
        }
        row("peer lags", wipe: .lagging(partition: 0, peer)) { $0.leader?.lagging = [peer] }
        row("the node itself lags") { $0.leader?.lagging = [NodeID(1)] }
        row("no leader", wipe: .unsynced(partition: 0)) { $0.leader = nil }
        row("new leader", wipe: .unsynced(partition: 0)) { $0.leader?.isSynced = false }
        row("outdated leader", wipe: .unsynced(partition: 0)) { $0.membership.epoch = 2 }
        row("moving", wipe: .moving(partition: 0)) { $0.membership.previous = [peer, NodeID(3), NodeID(4)] }
        row("write quorum 3", wipe: fewReplicas, stop: outage) { $0.membership.quorum = Quorum(write: 3, read: 1) }
        row("write quorum 1", wipe: fewReplicas, rejoin: unreadable, stop: outage) {
            $0.membership.quorum = Quorum(write: 1, read: 3)
        }
        row("two replicas", wipe: fewReplicas, rejoin: unreadable, stop: outage) {
            $0.membership.members = [NodeID(1), peer]
        }
        row("one replica", wipe: fewReplicas, rejoin: unreadable, stop: .onlyReplica(partitions: 1)) {
            $0.membership.members = [NodeID(1)]
        }
        row("not a replica") { ($0.membership.members, $0.peer.condition) = ([peer], .down) }
    }
}
