package import KVProtocols
import KVSystem
import KVPeers
import Synchronization

extension Node {
    /// This node's replica of the system partition, in which the embedded controller stores its state.
    package var systemPartition: any SystemPartition { systemAccess }

    /// A closure that requests a transfer of the system partition's leadership to the given node. The embedded
    /// controller moves with that leadership. The closure does not retain this node, to avoid a cycle: this node owns
    /// the controller through its `ControllerLink`.
    package var transferControllerLeadership: @Sendable (NodeID) -> Void {
        let access = systemAccess
        return { access.transferLeadership(to: $0) }
    }
}

/// Connects the controller's thread with the node's event loop and peer links.
final class SystemPartitionAccess: SystemPartition {
    private let core: CoreLoop
    private let statusBoard: SystemStatusBoard
    private let network: any PeerTransport
    private let addresses = Mutex(PeerAddressBook())

    init(core: CoreLoop, statusBoard: SystemStatusBoard, network: any PeerTransport) {
        self.core = core
        self.statusBoard = statusBoard
        self.network = network
    }

    var status: SystemStatus { statusBoard.status }

    func run(_ request: SystemRequest) -> SystemResponse {
        // Not a semaphore, whose timeout follows the wall clock.
        let response = Monitor<SystemResponse?>(nil)
        let finish: @Sendable (SystemResponse) -> Void = { value in response.update { $0 = value } }
        let command = CoreCommand.perform { core in
            guard let core else { return finish(.rejected) }
            core.systemReplica.submit(request, completion: finish)
        }
        guard core.enqueue(command) else { return .rejected }
        // This wait has its own timeout, because a blocked event loop cannot enforce the request's timeout.
        return response.wait(milliseconds: Int(SystemRequests.timeout) + 500) { $0 } ?? .unknown
    }

    func transferLeadership(to node: NodeID) {
        _ = core.enqueue(.perform { $0?.systemReplica.transferLeadership(to: node) })
    }

    func recordPeerAddress(_ heartbeat: Heartbeat) {
        addresses.locked { if $0.recordAddress(heartbeat) { updateNetworkPeers($0) } }
    }

    /// Records that the node `witness` has reported that a disaster recovery dropped this node from the cluster.
    func recordDrop(of node: NodeID, by witness: NodeID) {
        _ = core.enqueue(.perform { $0?.recordDrop(of: node, by: witness) })
    }

    func updatePeers(from map: ClusterMap, excluding node: NodeID) {
        addresses.locked { book in
            book.update(map, excluding: node)
            updateNetworkPeers(book)
        }
    }

    private func updateNetworkPeers(_ book: PeerAddressBook) {
        network.update(peers: book.peers.compactMap { PeerAddress($0) })
    }
}
