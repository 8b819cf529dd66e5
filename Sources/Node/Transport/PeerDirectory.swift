internal import KVProtocols
internal import KVSystem
internal import Synchronization

/// Publishes the state of the links to other threads. The event loop writes it.
final class PeerDirectory: Sendable {
    private let outboxes = Mutex<[NodeID: PeerOutbox]>([:])
    private let reported = Mutex<Set<NodeID>>([])
    private let missing = Mutex<[NodeID: PeerTrouble]>([:])
    private let complaints = Mutex<[NodeID]>([])
    private let figures = Mutex(PeerCounters())

    var connected: [NodeID] { reported.locked { $0.sorted() } }
    var counters: PeerCounters { figures.locked { $0 } }

    var troubles: [PeerTrouble] { missing.locked { $0.values.sorted { $0.peer.node < $1.peer.node } } }

    var missedBy: [NodeID] {
        get { complaints.locked { $0 } }
        set { complaints.locked { $0 = newValue } }
    }

    func setTrouble(_ trouble: PeerTrouble?, of node: NodeID) {
        missing.locked { $0[node] = trouble }
    }

    func outbox(of node: NodeID) -> PeerOutbox? {
        outboxes.locked { $0[node] }
    }

    func setOutbox(_ outbox: PeerOutbox?, of node: NodeID) {
        outboxes.locked { $0[node] = outbox }
    }

    func setConnected(_ isConnected: Bool, _ node: NodeID) {
        reported.locked { nodes in
            if isConnected { nodes.insert(node) } else { nodes.remove(node) }
        }
    }

    func count(_ change: (inout PeerCounters) -> Void) {
        figures.locked { change(&$0) }
    }
}
