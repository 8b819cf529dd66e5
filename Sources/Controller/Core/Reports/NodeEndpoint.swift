/// A node to which requests can be forwarded.
package struct NodeEndpoint: Hashable, Sendable {
    package var name: String
    /// The `host:port` of the node's HTTP server.
    package var address: String
    /// Whether other nodes should be preferred, because this node is stopping or can't reach its peers, or because its
    /// heartbeat is overdue.
    package var isUnreliable: Bool

    package init(name: String, address: String, isUnreliable: Bool = false) {
        self.name = name
        self.address = address
        self.isUnreliable = isUnreliable
    }
}
