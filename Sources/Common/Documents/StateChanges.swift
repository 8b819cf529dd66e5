/// The data of a `changes` event in `GET /stream?changes=true`: the differences from the previous message. Absent
/// fields have not changed.
package struct StateChanges: Codable, Hashable, Sendable {
    package var health: HealthDocument?
    /// Nodes that are new or have changed.
    package var nodes: [NodeDocument]?
    /// The names of the nodes that are no longer listed.
    package var removed: [String]?
    package var partitions: [PartitionsDocument.Partition]?
    /// All groups of moves in progress, not only those that changed.
    package var work: [PartitionsDocument.Work]?

    /// Computes the differences between two states of the cluster.
    /// - Parameters:
    ///   - old: the previous state, as `withoutTimes` returns it.
    ///   - new: the current state, as `withoutTimes` returns it.
    ///   - timed: the current state including the fields that `withoutTimes` clears. The changed entries are taken from
    ///     it.
    package init(from old: StateDocument, to new: StateDocument, withTimes timed: StateDocument) {
        if old.health != new.health { health = timed.health }
        if old.work != new.work { work = timed.work }
        let oldNodesByName = Dictionary(old.nodes.map { ($0.name, $0) }) { first, _ in first }
        let changedNodes = zip(new.nodes, timed.nodes).filter { oldNodesByName[$0.0.name] != $0.0 }.map(\.1)
        if !changedNodes.isEmpty { nodes = changedNodes }
        let removedNames = Set(oldNodesByName.keys).subtracting(new.nodes.map(\.name))
        if !removedNames.isEmpty { removed = removedNames.sorted() }
        // The number of partitions is fixed, but before the first map there are none.
        let changedPartitions = new.partitions.indices.filter {
            $0 >= old.partitions.count || old.partitions[$0] != new.partitions[$0]
        }
        if !changedPartitions.isEmpty { partitions = changedPartitions.map { timed.partitions[$0] } }
    }
}
