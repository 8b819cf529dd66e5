import KVProtocols

/// The nodes of the cluster map, with any newer addresses that they have reported. Only a controller publishes new
/// addresses in the map. If all nodes change their addresses at the same time, they therefore need the reported
/// addresses to reach each other and elect a controller.
struct PeerAddressBook {
    private var nodesInMap: [NodeInfo] = []
    private var nodesWithNewAddress: [NodeID: NodeInfo] = [:]
    private var clusterID: UInt64 = 0

    var peers: [NodeInfo] {
        nodesInMap.map { node in
            var node = node
            node.peerAddress = nodesWithNewAddress[node.id]?.peerAddress ?? node.peerAddress
            return node
        }
    }

    mutating func update(_ map: ClusterMap, excluding me: NodeID) {
        (clusterID, nodesInMap) = (map.cluster, map.nodes.filter { $0.id != me })
        nodesWithNewAddress = nodesWithNewAddress.filter { id, report in
            map.node(id).map { $0.incarnation == report.incarnation && $0.boot < report.boot } ?? false
        }
    }

    /// Records the peer address in a heartbeat. Returns whether the address changed.
    mutating func recordAddress(_ heartbeat: Heartbeat) -> Bool {
        guard heartbeat.cluster == clusterID,
            var node = nodesWithNewAddress[heartbeat.node] ?? nodesInMap.first(where: { $0.id == heartbeat.node }),
            node.name == heartbeat.name, node.incarnation == heartbeat.incarnation, heartbeat.boot > node.boot,
            node.peerAddress != heartbeat.peerAddress
        else { return false }
        (node.boot, node.peerAddress) = (heartbeat.boot, heartbeat.peerAddress)
        nodesWithNewAddress[node.id] = node
        return true
    }
}
