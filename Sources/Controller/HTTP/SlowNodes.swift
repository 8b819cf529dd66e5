internal import KVController
internal import KVSystem
internal import NIOCore
internal import Synchronization

/// The nodes that have recently been slow to respond to a request. A hung node accepts connections but never responds,
/// so other nodes are tried first until the controller notices its missing heartbeats.
final class SlowNodes: Sendable {
    /// How long a slow node is avoided. This is long enough for the controller to notice that a hung node sends no
    /// heartbeats.
    private static let penaltyDuration = TimeAmount.seconds(3)

    /// For each slow node, by name, the time until which it is avoided.
    private let avoidedUntil = Mutex<[String: NIODeadline]>([:])

    func add(_ node: NodeEndpoint) {
        avoidedUntil.locked { avoidedUntil in
            let now = NIODeadline.now()
            avoidedUntil = avoidedUntil.filter { $0.value > now }
            avoidedUntil[node.name] = now + SlowNodes.penaltyDuration
        }
    }

    func remove(_ node: NodeEndpoint) {
        avoidedUntil.locked { if !$0.isEmpty { $0[node.name] = nil } }
    }

    /// Returns the nodes in order of preference. Nodes that have not been slow recently, and do not have `isUnreliable`
    /// set, come first.
    func sorted(_ nodes: [NodeEndpoint]) -> [NodeEndpoint] {
        let slow = avoidedUntil.locked { avoidedUntil in
            let now = NIODeadline.now()
            return Set(avoidedUntil.filter { $0.value > now }.keys)
        }
        func rank(_ node: NodeEndpoint) -> Int { (node.isUnreliable ? 2 : 0) + (slow.contains(node.name) ? 1 : 0) }
        return (0...3).flatMap { level in nodes.filter { rank($0) == level } }
    }
}
