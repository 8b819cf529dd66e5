/// Identifies the invitation of a node that is not in the cluster's configuration file, by the IDs of the cluster and
/// of the invitation. It is not a credential: in a secured cluster, the node's certificate authenticates it.
package struct JoinTicket: Hashable, Sendable, Codable {
    package var cluster: UInt64
    package var invitation: UInt64

    package init(cluster: UInt64, invitation: UInt64) {
        self.cluster = cluster
        self.invitation = invitation
    }
}

extension ClusterLevel {
    /// The first level at which nodes join by invitation, and tokens are cluster-wide.
    package static let enrollment = 8
}

extension ClusterMap {
    /// Up to eight control addresses, starting with the members of the system partition. Empty with a separate
    /// controller.
    package var controllerAddresses: [String] {
        guard let system else { return [] }
        let ordered = nodes.filter { system.contains($0.id) } + nodes.filter { !system.contains($0.id) }
        return Array(ordered.compactMap(\.controlAddress).prefix(8))
    }
}
