import KVDocuments
import KVProtocols

/// The in-memory state of a temporary controller that creates or recovers a cluster. Saving does nothing, because that
/// controller's result becomes durable as the `Seed` of a new system partition.
struct VolatileState: StatePersistence {
    var content = StoredState()

    func load() -> StoredState { content }
    func save(_ state: ControllerState, map: ClusterMap?) {}
    func save(_ log: EventLog) {}
}

extension VolatileState {
    /// Builds the state from this node's cluster map and from `record`, which is this node's local copy of the
    /// controller's stored state (`SystemPersistence.Head`). The record also contains a map, which is not used because
    /// it may be uncommitted.
    init(_ map: ClusterMap, record: SystemResponse) throws(StorageError) {
        var state = ControllerState(cluster: map.cluster, name: map.name)
        if let seed = try Seed(in: map) {
            state = seed.state
        } else if case .value(let bytes, _) = record {
            state = try (StateCoding.decode(bytes) as SystemPersistence.Head).state
        }
        state.nodes = map.nodes.map { node in
            state.members.first { $0.id == node.id && $0.incarnation == node.incarnation } ?? NodeRecord(node)
        }
        state.work = []
        self.init(content: StoredState(state: state, map: map))
    }
}
