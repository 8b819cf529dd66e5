import KVPlacement
import KVProtocols

/// Checks the invariants of the controller's state, of the map, and of the map's change since the previous check.
struct StateInvariants {
    private var previousMap: ClusterMap?

    /// Returns a description of each violation. O(nodes) while the map is unchanged.
    mutating func check(_ state: ControllerState, _ map: ClusterMap?, isolatesZones: Bool = false) -> [String] {
        var violations: [String] = []
        func require(_ holds: Bool, _ violation: @autoclosure () -> String) {
            if !holds { violations.append(violation()) }
        }
        require(Set(state.nodes.map(\.id)).count == state.nodes.count, "two nodes share an ID")
        require(Set(state.nodes.map(\.name)).count == state.nodes.count, "two nodes share a name")
        require(state.nodes.allSatisfy { $0.id.rawValue < state.nextNode }, "a node ID was never reserved")
        for task in state.work {
            let occurrenceCount = state.work.count { $0.kind == task.kind && $0.node == task.node }
            require(occurrenceCount == 1, "the \(task.kind) of node \(task.node) is tracked twice")
        }
        guard let map else { return violations }
        require(map.cluster == state.cluster, "the map belongs to another cluster")
        require(map.nodes.map(\.id) == state.members.map(\.id).sorted(), "the map and the state list different nodes")
        for node in state.members where node.isDrained {
            require(node.isDraining, "\(node.name) is drained but accepts replicas")
        }
        guard map != previousMap else { return violations }
        defer { previousMap = map }
        for (index, partition) in map.partitions.enumerated() {
            require(!partition.members.isEmpty, "partition \(index) has no replica")
            require(Set(partition.members).count == partition.members.count, "partition \(index) repeats a node")
            require(
                partition.joined.map(\.node) == partition.everyone.sorted(), "partition \(index) has wrong join epochs")
        }
        guard let previousMap, previousMap.cluster == map.cluster else { return violations }
        require(map.epoch > previousMap.epoch, "the map changed without a higher epoch")
        require(map.level >= previousMap.level, "the cluster level decreased")
        let isolation = ZoneIsolation(
            map.nodes.map { PlacementNode(id: $0.id, zone: $0.zone).withZoneIsolation(isolatesZones) })
        for (index, (old, new)) in zip(previousMap.partitions, map.partitions).enumerated() where old != new {
            require(new.epoch > old.epoch, "partition \(index) changed without a higher epoch")
            guard new.epoch == old.epoch + 1 else { continue }
            require(isolation.allows(new.members, after: old), "partition \(index) got a second replica in a zone")
            let membersBeforeMove = Set(new.previous ?? new.members)
            require(
                membersBeforeMove == Set(old.previous ?? old.members) || membersBeforeMove == Set(old.members),
                "partition \(index) changed its replicas without a joint membership")
        }
        return violations
    }
}
