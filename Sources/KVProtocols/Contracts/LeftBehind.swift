/// A node's evidence that a recovery has dropped it (docs/maintainers/protocol.md, "Dropped nodes").
package struct LeftBehind: Hashable, Sendable, Codable {
    /// The ID that was dropped.
    package let node: NodeID
    /// The member that reported the recovery; `nil` for a separate controller.
    package let witness: NodeID?
    /// The epoch of the node's own map at that time.
    package let mapEpoch: UInt64
    /// See `Heartbeat.isServing`.
    package let wasServing: Bool

    package init(node: NodeID, witness: NodeID?, mapEpoch: UInt64, wasServing: Bool) {
        self.node = node
        self.witness = witness
        self.mapEpoch = mapEpoch
        self.wasServing = wasServing
    }

    /// The evidence ends with the node's ID, with the witness's membership, or with a recovery that the node has taken
    /// part in. It is never deleted, so that no crash can leave it half cleared.
    package func holds(for node: NodeID, map: ClusterMap?, fence: UInt64) -> Bool {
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
    /// The limit of `dropped`. Beyond it, the oldest entries are forgotten.
    package static let maximumDropped = 64

    package func dropped(named name: String) -> NodeInfo? { dropped?.first { $0.name == name } }

    /// Ends the contact with a dropped node.
    package mutating func forgetDropped(_ name: String) {
        dropped?.removeAll { $0.name == name }
        if dropped?.isEmpty == true { dropped = nil }
    }

    /// Whether the sender runs on a data directory that a recovery of this cluster has dropped.
    package func hasDropped(_ heartbeat: Heartbeat) -> Bool {
        heartbeat.cluster == cluster && dropped?.contains { $0.id == heartbeat.node } == true
    }

    /// Whether the sender is not a member, and has been through a recovery that dropped one.
    package func isDropped(by heartbeat: Heartbeat) -> Bool {
        heartbeat.cluster == cluster && node(heartbeat.node) == nil
            && heartbeat.dropped?.contains { node($0) != nil } == true
    }

    /// Whether the sender belongs to another continuation of this cluster, which may have accepted writes.
    package func hasDiverged(from heartbeat: Heartbeat) -> Bool {
        guard hasDropped(heartbeat) else { return isDropped(by: heartbeat) }
        let lastKnownBoot: UInt64 = dropped?.first { $0.id == heartbeat.node }?.boot ?? 0
        return heartbeat.isServing == true || heartbeat.servedBoot ?? 0 > lastKnownBoot || isDropped(by: heartbeat)
    }

    /// Whether the sender's word that it has dropped a node of this map counts. A process at another address may run on
    /// a copy of a member's directory, as in a restore drill.
    package func isWitness(_ heartbeat: Heartbeat) -> Bool {
        guard let member = node(heartbeat.node), heartbeat.cluster == cluster else { return false }
        return member.name == heartbeat.name && member.peerAddress == heartbeat.peerAddress
            && heartbeat.credential.standing(among: nodes).permits(.participate)
    }
}
