import KVPlacement
import KVProtocols

/// Detects that the active controller's control port, which receives heartbeats, is unreachable although its node's
/// links to the peers work. The monitor then picks another node to take over the controller.
///
/// If most connected peers send no heartbeats, this node's control port is the likely cause. Times are in milliseconds.
struct ControlPortMonitor {
    private static let retryInterval = 1_000
    /// The cooldown after this node transfers its leadership, as a multiple of `fail_after_ms`. If this node becomes
    /// the active controller again, it makes no further transfer until the cooldown has ended. If all control ports are
    /// blocked, each node therefore passes the controller on only once per cooldown.
    private static let cooldownFactor = 20

    /// The observations since this node became the active controller.
    private struct Tenure {
        var updatedAt: Int?
        var timeWithoutHeartbeat: [NodeID: Int] = [:]
        var exemptPeers: Set<NodeID> = []
        var exemptUntil = 0
        var blockedPeers: [NodeID] = []
        var transferAttempts = 0
        var transferRequestedAt: Int?
        /// The end of the cooldown that takes effect when this tenure ends.
        var nextCooldownEnd: Int?
    }

    private var tenure = Tenure()
    private var cooldownEnd = Int.min

    /// The peers whose missing heartbeats must not count as a failure.
    var exemptPeers: Set<NodeID> { tenure.exemptPeers }
    /// The peers that cannot reach the control port. Empty unless they are the majority of the connected peers.
    var blockedPeers: [NodeID] { tenure.blockedPeers }

    mutating func recordHeartbeat(_ node: NodeID) {
        tenure.timeWithoutHeartbeat[node] = nil
        tenure.exemptPeers.remove(node)
    }

    /// Updates how long each connected peer has sent no heartbeat. Call this on every tick of the active controller,
    /// before failure detection.
    mutating func update(connected: Set<NodeID>, limits: FailureDetector.Limits, now: Int) {
        let gap = now - (tenure.updatedAt ?? now)
        let elapsed = gap > limits.pauseThreshold ? 0 : gap
        var timeWithoutHeartbeat: [NodeID: Int] = [:]
        for node in connected { timeWithoutHeartbeat[node] = tenure.timeWithoutHeartbeat[node, default: 0] + elapsed }
        (tenure.timeWithoutHeartbeat, tenure.updatedAt) = (timeWithoutHeartbeat, now)

        func majority(silentFor duration: Int) -> [NodeID] {
            let silent = connected.filter { timeWithoutHeartbeat[$0, default: 0] >= duration }
            return 2 * silent.count > connected.count ? silent.sorted() : []
        }
        let suspects = majority(silentFor: limits.suspectAfter)
        // The exemption outlasts the outage, because the peers do not all reconnect at the same moment.
        if !suspects.isEmpty { tenure.exemptUntil = now + limits.failAfter }
        tenure.exemptPeers = now < tenure.exemptUntil ? tenure.exemptPeers.union(suspects).intersection(connected) : []
        tenure.blockedPeers = majority(silentFor: limits.failAfter)
    }

    /// Returns the replica of the system partition that should take over its leadership; `nil` if no transfer is needed
    /// now. Successors are chosen in circular order of node IDs, so that two nodes with unreachable control ports do
    /// not pass leadership back and forth. A retry skips the candidate that did not take over.
    mutating func chooseSuccessor(of me: NodeID, among members: [NodeID], failAfter: Int, now: Int) -> NodeID? {
        guard !blockedPeers.isEmpty, now >= cooldownEnd else { return nil }
        if let transferRequestedAt = tenure.transferRequestedAt, now < transferRequestedAt + Self.retryInterval {
            return nil
        }
        let peers = members.filter { tenure.timeWithoutHeartbeat[$0] != nil }.sorted()
        let ring = peers.filter { $0 > me } + peers.filter { $0 < me }
        guard !ring.isEmpty else { return nil }
        (tenure.transferRequestedAt, tenure.nextCooldownEnd) = (now, now + Self.cooldownFactor * failAfter)
        tenure.transferAttempts += 1
        return ring[(tenure.transferAttempts - 1) % ring.count]
    }

    /// Discards the observations, but keeps the cooldown. Call this while another node leads the system partition.
    mutating func endTenure() {
        cooldownEnd = tenure.nextCooldownEnd ?? cooldownEnd
        tenure = Tenure()
    }
}
