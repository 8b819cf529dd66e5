/// A node's stored evidence that a disaster recovery has dropped it, which means that the cluster continued without the
/// node. A node with this evidence does not vote. See "Dropped nodes" in docs/maintainers/protocol.md.
package struct LeftBehind: Hashable, Sendable, Codable {
    /// The ID that the node had when it was dropped.
    package let node: NodeID
    /// The node that reported the recovery; `nil` if a separate controller reported it.
    package let witness: NodeID?
    /// The epoch of the node's own map when it recorded this evidence.
    package let mapEpoch: UInt64
    /// Whether the node and its peers could still commit writes when the node was dropped. See `Heartbeat.isServing`.
    package let wasServing: Bool

    package init(node: NodeID, witness: NodeID?, mapEpoch: UInt64, wasServing: Bool) {
        self.node = node
        self.witness = witness
        self.mapEpoch = mapEpoch
        self.wasServing = wasServing
    }

    /// Whether the evidence still applies. It expires when the node gets a new ID, when the witness is no longer in the
    /// map, or when the node has taken part in a later recovery. Expired evidence is ignored instead of deleted, so a
    /// crash cannot leave it partly cleared.
    /// - Parameter fence: the node's recovery fence, which is the lowest map epoch that it accepts after a recovery.
    package func applies(for node: NodeID, map: ClusterMap?, fence: UInt64) -> Bool {
        guard let map, node == self.node else { return false }
        let hasRecovered = fence > mapEpoch && map.epoch >= fence
        return !hasRecovered && witness.map { map.node($0) != nil } ?? true
    }

    private enum CodingKeys: String, CodingKey {
        case node, witness
        case mapEpoch = "map_epoch"
        case wasServing = "was_serving"
    }
}

extension ClusterMap {
    /// The maximum length of `dropped`. Beyond it, the oldest entries are discarded.
    package static let maximumDropped = 64

    package func droppedNode(named name: String) -> NodeInfo? { dropped?.first { $0.name == name } }

    /// Removes a node from `dropped`, so that the cluster stops contacting that node.
    package mutating func removeDropped(_ name: String) {
        dropped?.removeAll { $0.name == name }
        if dropped?.isEmpty == true { dropped = nil }
    }

    /// Whether the heartbeat's sender runs on a data directory that a recovery of this cluster has dropped.
    package func hasDroppedSender(_ heartbeat: Heartbeat) -> Bool {
        heartbeat.cluster == cluster && dropped?.contains { $0.id == heartbeat.node } == true
    }

    /// Whether the heartbeat's sender is not in this map, and has taken part in a recovery that dropped a node of this
    /// map.
    package func containsNodeDropped(by heartbeat: Heartbeat) -> Bool {
        heartbeat.cluster == cluster && node(heartbeat.node) == nil
            && heartbeat.dropped?.contains { node($0) != nil } == true
    }

    /// Whether the heartbeat's sender and this map are on opposite sides of a recovery, and the sender's side may have
    /// accepted writes of its own.
    package func hasDiverged(from heartbeat: Heartbeat) -> Bool {
        guard hasDroppedSender(heartbeat) else { return containsNodeDropped(by: heartbeat) }
        let lastKnownBoot: UInt64 = dropped?.first { $0.id == heartbeat.node }?.boot ?? 0
        return heartbeat.isServing == true || heartbeat.servedBoot ?? 0 > lastKnownBoot
            || containsNodeDropped(by: heartbeat)
    }

    /// Whether to trust a heartbeat's claim that a recovery has dropped a node of this map. The sender must be a node
    /// of this map at its known address. A process at another address may be running on a copy of that node's
    /// directory, as when an operator rehearses a restore.
    package func isTrustedWitness(_ heartbeat: Heartbeat) -> Bool {
        guard let member = node(heartbeat.node), heartbeat.cluster == cluster else { return false }
        return member.name == heartbeat.name && member.peerAddress == heartbeat.peerAddress
            && heartbeat.credential.standing(among: nodes).permits(.participate)
    }
}
