/// The data of a `state` event in `GET /stream`: the cluster at one moment.
package struct StateDocument: Codable, Hashable, Sendable {
    package var health: HealthDocument
    package var nodes: [NodeDocument]
    package var partitions: [PartitionsDocument.Partition]
    /// The repairs, drains and rebalancing that are in progress.
    package var work: [PartitionsDocument.Work]

    package init(health: HealthDocument, nodes: NodesDocument, partitions: PartitionsDocument) {
        self.health = health
        self.nodes = nodes.nodes
        self.partitions = partitions.partitions
        work = partitions.work
    }

    /// The state without the fields that change merely because time passes.
    package var withoutTimes: StateDocument {
        var state = self
        for index in nodes.indices { state.nodes[index].lastHeartbeatMsAgo = nil }
        for index in partitions.indices { state.partitions[index].progress?.msLeft = nil }
        for index in work.indices {
            state.work[index].runningMs = 0
            state.work[index].msLeft = nil
        }
        return state
    }
}
