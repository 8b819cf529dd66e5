extension StoreNode {
    /// A node's name, and the addresses at which the other nodes and clients reach it.
    public struct Member: Hashable, Sendable {
        public let name: String
        public let host: String
        public let port: Int
        public let peerPort: Int
        public let controlPort: Int
        public let redisPort: Int?
        public let zone: String?

        /// The arguments are validated when a node is created with them.
        /// - Parameters:
        ///   - name: 1 to 63 characters of `a-z`, `0-9` and `-`.
        ///   - host: a host name, or an IPv4 or IPv6 address.
        ///   - port: the port of the HTTP API.
        ///   - peerPort: the port for replication.
        ///   - controlPort: the port of the web console and the admin API, which the `kv` command uses.
        ///   - redisPort: the port for Redis clients, if there is one.
        ///   - zone: the node's rack or availability zone. Replicas are spread over zones.
        public init(
            _ name: String, host: String = "127.0.0.1", port: Int = 8001, peerPort: Int = 9001, controlPort: Int = 8000,
            redisPort: Int? = nil, zone: String? = nil
        ) {
            self.name = name
            self.host = host
            self.zone = zone
            self.port = port
            self.peerPort = peerPort
            self.controlPort = controlPort
            self.redisPort = redisPort
        }
    }
}
