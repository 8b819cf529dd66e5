internal import KVPeers
internal import KVProtocols
internal import KVSystem
internal import Synchronization

/// Publishes the state of the links to other threads. The event loop updates that state.
final class SharedLinkState: Sendable {
    private let outboxes = Mutex<[NodeID: PeerOutbox]>([:])
    private let connectedNodes = Mutex<Set<NodeID>>([])
    private let failuresByNode = Mutex<[NodeID: PeerLinkFailure]>([:])
    private let missedByNodes = Mutex<[NodeID]>([])
    private let metrics = Mutex(PeerCounters())

    var connected: [NodeID] { connectedNodes.locked { $0.sorted() } }
    var counters: PeerCounters { metrics.locked { $0 } }

    var failures: [PeerLinkFailure] { failuresByNode.locked { $0.values.sorted { $0.peer.node < $1.peer.node } } }

    /// The live peers that cannot reach this node's peer address, according to the controller.
    var missedBy: [NodeID] {
        get { missedByNodes.locked { $0 } }
        set { missedByNodes.locked { $0 = newValue } }
    }

    func setFailure(_ failure: PeerLinkFailure?, of node: NodeID) {
        failuresByNode.locked { $0[node] = failure }
    }

    func outbox(of node: NodeID) -> PeerOutbox? {
        outboxes.locked { $0[node] }
    }

    func setOutbox(_ outbox: PeerOutbox?, of node: NodeID) {
        outboxes.locked { $0[node] = outbox }
    }

    func setConnected(_ isConnected: Bool, _ node: NodeID) {
        connectedNodes.locked { nodes in
            if isConnected { nodes.insert(node) } else { nodes.remove(node) }
        }
    }

    func updateCounters(_ change: (inout PeerCounters) -> Void) {
        metrics.locked { change(&$0) }
    }
}
