internal import KVSystem
internal import Synchronization

/// Holds the `ServerSelector` that all tasks of a client share, under a lock.
final class RoutingState: Sendable {
    let probeWaiters = ProbeWaiters()
    private let state: Mutex<ServerSelector>

    init(_ seeds: [ServerAddress], discoversNodes: Bool = true) {
        state = Mutex(ServerSelector(Topology(seeds, discoversNodes: discoversNodes)))
    }

    func read<Result: Sendable>(_ body: (ServerSelector) -> Result) -> Result { state.locked { body($0) } }

    func update<Result: Sendable>(_ body: (inout sending ServerSelector) -> Result) -> Result {
        state.locked { body(&$0) }
    }
}
