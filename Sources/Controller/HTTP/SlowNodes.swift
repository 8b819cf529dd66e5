internal import KVController
internal import KVSystem
internal import NIOCore
internal import Synchronization

/// The nodes that have recently been slow to respond to a request. A hung node accepts connections but never responds,
/// so other nodes are tried first until the controller notices its missing heartbeats.
final class SlowNodes: Sendable {
    /// How long a slow node is avoided. By then, the controller has noticed the missing heartbeats of a hung node.
    private static let penaltyDuration = TimeAmount.seconds(3)

    private let until = Mutex<[String: NIODeadline]>([:])

    func add(_ node: NodeEndpoint) {
        until.locked { until in
            let now = NIODeadline.now()
            until = until.filter { $0.value > now }
            until[node.name] = now + SlowNodes.penaltyDuration
        }
    }

    func remove(_ node: NodeEndpoint) {
        until.locked { if !$0.isEmpty { $0[node.name] = nil } }
    }

    /// Returns the nodes in order of preference. Nodes that have not been slow recently, and do not have `isDoubtful`
    /// set, come first.
    func sorted(_ nodes: [NodeEndpoint]) -> [NodeEndpoint] {
        let slow = until.locked { until in
            let now = NIODeadline.now()
            return Set(until.filter { $0.value > now }.keys)
        }
        func rank(_ node: NodeEndpoint) -> Int { (node.isDoubtful ? 2 : 0) + (slow.contains(node.name) ? 1 : 0) }
        return (0...3).flatMap { wanted in nodes.filter { rank($0) == wanted } }
    }
}
