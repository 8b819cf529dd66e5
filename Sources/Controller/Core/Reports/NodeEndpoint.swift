/// A node to which requests can be forwarded.
package struct NodeEndpoint: Hashable, Sendable {
    package var name: String
    /// `host:port` of its HTTP server.
    package var address: String
    /// Whether other nodes should be preferred, because it is stopping, can't reach its peers, or its heartbeat is
    /// late.
    package var isDoubtful: Bool

    package init(name: String, address: String, isDoubtful: Bool = false) {
        self.name = name
        self.address = address
        self.isDoubtful = isDoubtful
    }
}
