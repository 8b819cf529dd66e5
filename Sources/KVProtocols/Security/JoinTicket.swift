/// Identifies an invitation to join the cluster, by the IDs of the cluster and of the invitation. Nodes that are not in
/// the cluster's configuration file join this way. The ticket is not a credential: in a secured cluster, the node is
/// authenticated by its certificate.
package struct JoinTicket: Hashable, Sendable, Codable {
    package var cluster: UInt64
    package var invitation: UInt64

    package init(cluster: UInt64, invitation: UInt64) {
        self.cluster = cluster
        self.invitation = invitation
    }
}

extension ClusterMap {
    /// The control addresses of up to eight nodes, starting with the members of the system partition, which stores the
    /// embedded controller's state. Empty if the controller is a separate process.
    package var controllerAddresses: [String] {
        guard let system else { return [] }
        let ordered = nodes.filter { system.contains($0.id) } + nodes.filter { !system.contains($0.id) }
        return Array(ordered.compactMap(\.controlAddress).prefix(8))
    }
}
