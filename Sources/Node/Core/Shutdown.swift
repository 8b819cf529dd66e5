import KVProtocols
import KVReplication
import KVStorage
import Logging

/// Stopping without clients noticing: other members take over, then the operations in progress end, then the links
/// close.
extension NodeCore {
    /// How many milliseconds other members have to take over.
    private static let handoverTimeout: UInt64 = 8_000
    /// Clients don't miss this node when their last operation here is this many milliseconds ago.
    private static let restAfter: UInt64 = 1_000
    /// How long, once this node has handed over its leads, operations may still look for a leader; and how long the
    /// operations in progress may take to end.
    private static let lastTimeout: UInt64 = 1_000
    private static let lookEvery: UInt64 = 20

    var isLeaving: Bool { departure.begunAt != nil }

    /// All nodes that are known to be stopping, for the machines.
    var leavers: [NodeID] {
        (isLeaving ? departure.leavers.union([identity.node]) : departure.leavers).sorted()
    }

    /// Whether the node accepts operations.
    func serves(_ node: NodeID) -> Bool { !departure.finished.contains(node) }

    func leave(_ completion: @escaping @Sendable () -> Void) {
        if departure.leftAt != nil { return completion() }
        let isNew = !isLeaving
        departure.begin(now: now, completion)
        guard isNew else { return }
        logger.notice("the node was told to stop: others take over what it leads")
        for peer in connected.sorted() { post(Notice.leaving.message, to: peer) }
        stepAll(.leaving(leavers))
    }

    func finish(_ completion: @escaping @Sendable () -> Void) {
        departure.finish(now: now, completion)
    }

    func heard(_ notice: Notice, from node: NodeID) {
        if notice == .full { return fullPeers.heard(node, now: now) }
        departure.heard(notice, from: node)
        stepAll(.leaving(leavers))
    }

    func peerCame(_ node: NodeID) {
        let before = leavers
        departure.peerCame(node)
        if leavers != before { stepAll(.leaving(leavers)) }
        if isLeaving { post(Notice.leaving.message, to: node) }
    }

    func peerWent(_ node: NodeID) {
        let before = leavers
        departure.peerWent(node, now: now)
        if leavers != before { stepAll(.leaving(leavers)) }
    }

    /// Advances the stop of this node; called every turn.
    func watchDeparture() {
        guard let begunAt = departure.begunAt, now >= departure.lookedAt + Self.lookEvery else { return }
        departure.lookedAt = now
        if departure.isAwaitedToLeave {
            let isLate = now >= begunAt + Self.handoverTimeout
            if isLate {
                logger.warning(
                    "the others did not take over in time what this node leads: requests may fail as it stops")
            }
            if isLate || isDispensable { departure.hasLeft(now: now) }
        }
        if let leftAt = departure.leftAt, now >= leftAt + Self.lastTimeout {
            // The HTTP server waits for these operations before it closes, and clients can ask other nodes.
            for id in operations.waiting { expire(id) }
        }
        if departure.isAwaitedToFinish, let finishingAt = departure.finishingAt,
            operations.all.isEmpty || now >= finishingAt + Self.lastTimeout
        {
            stepAll(.resign)
            for peer in connected.sorted() { post(Notice.finished.message, to: peer) }
            departure.end()
        }
    }

    /// Whether others lead every partition of this node, or waiting for that would gain nothing.
    private var isDispensable: Bool {
        guard storage.failure == nil, refusal == nil, let map else { return true }
        return replicas.allSatisfy { replica in
            guard let machine = replica?.machine, machine.isMember else { return true }
            let membership = machine.state.membership
            let others = membership.everyone.filter { connected.contains($0) && !departure.leavers.contains($0) }
            guard membership.canWork(with: others, policy: map.unsizedPolicy) else {
                return now >= servedAt + Self.restAfter
                    || !membership.everyone.contains { $0 != identity.node && departure.mayReturn($0, now: now) }
            }
            return machine.leader.map { $0 != identity.node } ?? false
        }
    }
}
