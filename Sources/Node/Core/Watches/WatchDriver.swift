import KVProtocols
import KVPeers

/// Connects the `WatchHub`, which does no I/O, to the node. In each turn of the core, it passes the watchers' events to
/// the hub, sends the hub's polls to the leaders, and delivers changes to the watchers.
final class WatchDriver: WatchRoutes {
    /// How long to wait for a response before the leader is considered unresponsive.
    private static let timeoutMilliseconds: UInt64 = 2_500

    private let hub = WatchHub()
    private let inbox: WatchInbox
    private let context: CoreContext
    private let cluster: ClusterState
    private let peers: Peers
    private let operations: OperationRunner
    private let requests: PeerRequests

    init(
        inbox: WatchInbox, context: CoreContext, cluster: ClusterState, peers: Peers, operations: OperationRunner,
        requests: PeerRequests
    ) {
        self.inbox = inbox
        self.context = context
        self.cluster = cluster
        self.peers = peers
        self.operations = operations
        self.requests = requests
    }

    var hasPendingWatchers: Bool { hub.hasPendingWatchers }

    /// Processes the inbox's events, delivers changes to the watchers, and sends new polls.
    func runTurn() {
        guard inbox.hasEvents || hub.feedCount > 0 || hub.hasPendingWatchers else { return }
        var replies: [(poll: WatchPoll, reply: PeerReply?)] = []
        for event in inbox.takeEvents() {
            switch event {
            case .join(let id, let scope, let start): hub.join(id, scope, from: start, now: context.now)
            case .ready(let id): hub.markReady(id, now: context.now)
            case .leave(let id): hub.leave(id)
            case .reply(let poll, let reply): replies.append((poll, reply))
            }
        }
        let work: WatchHub.Work = hub.turn(replies, now: context.now, routes: self)
        for (id, delivery) in work.deliveries {
            guard let delivery else {
                inbox.leave(id)
                continue
            }
            if inbox.deliver(delivery, to: id) { hub.markReady(id, now: context.now) }
        }
        for poll in work.polls {
            requests.sendRequest(poll.node, poll.request, deadline: context.now + Self.timeoutMilliseconds) { [inbox] in
                inbox.post(.reply(poll, $0))
            }
        }
    }

    func stop() { inbox.close() }

    func leader(of partition: Int) -> NodeID? { operations.leader(of: PartitionID(UInt16(partition))) }

    func isDisconnected(fromReplicaOf partition: Int) -> Bool {
        cluster.map?.partitions[partition].everyone.contains { $0 != cluster.me && !peers.connected.contains($0) }
            == true
    }

    func invalidateLeader(_ node: NodeID, in partition: PartitionID) { operations.invalidateLeader(node, partition) }
}
