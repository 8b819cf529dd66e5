internal import KVController
internal import KVSystem
internal import NIOCore
internal import Synchronization

/// The nodes that have left a request unanswered lately. A node that hangs accepts connections and answers nothing;
/// until the controller misses its heartbeats, other nodes are asked first.
final class NodeDoubts: Sendable {
    /// How long a doubt lasts. After that, missing heartbeats show the same.
    private static let lasting = TimeAmount.seconds(3)

    private let until = Mutex<[String: NIODeadline]>([:])

    func add(_ node: NodeEndpoint) {
        until.locked { until in
            let now = NIODeadline.now()
            until = until.filter { $0.value > now }
            until[node.name] = now + NodeDoubts.lasting
        }
    }

    func remove(_ node: NodeEndpoint) {
        until.locked { if !$0.isEmpty { $0[node.name] = nil } }
    }

    /// The same nodes, those without doubts first.
    func sorted(_ nodes: [NodeEndpoint]) -> [NodeEndpoint] {
        let doubted = until.locked { until in
            let now = NIODeadline.now()
            return Set(until.filter { $0.value > now }.keys)
        }
        func rank(_ node: NodeEndpoint) -> Int { (node.isDoubtful ? 2 : 0) + (doubted.contains(node.name) ? 1 : 0) }
        return (0...3).flatMap { wanted in nodes.filter { rank($0) == wanted } }
    }
}
