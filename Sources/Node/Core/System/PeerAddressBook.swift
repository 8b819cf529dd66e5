import KVProtocols

/// The nodes of the cluster map, with any newer addresses that they have reported. Without the reported addresses,
/// nodes whose addresses all changed could not elect the controller that would publish the new addresses.
struct PeerAddressBook {
    private var listed: [NodeInfo] = []
    private var moved: [NodeID: NodeInfo] = [:]
    private var cluster: UInt64 = 0

    var peers: [NodeInfo] {
        listed.map { node in
            var node = node
            node.peerAddress = moved[node.id]?.peerAddress ?? node.peerAddress
            return node
        }
    }

    mutating func update(_ map: ClusterMap, excluding me: NodeID) {
        (cluster, listed) = (map.cluster, map.nodes.filter { $0.id != me })
        moved = moved.filter { id, report in
            map.node(id).map { $0.incarnation == report.incarnation && $0.boot < report.boot } ?? false
        }
    }

    /// Records the peer address in a heartbeat. Returns whether the address changed.
    mutating func note(_ heartbeat: Heartbeat) -> Bool {
        guard heartbeat.cluster == cluster,
            var node = moved[heartbeat.node] ?? listed.first(where: { $0.id == heartbeat.node }),
            node.name == heartbeat.name, node.incarnation == heartbeat.incarnation, heartbeat.boot > node.boot,
            node.peerAddress != heartbeat.peerAddress
        else { return false }
        (node.boot, node.peerAddress) = (heartbeat.boot, heartbeat.peerAddress)
        moved[node.id] = node
        return true
    }
}
