public import KVProtocols

/// A peer as listed in the cluster map: its address, and the conditions that its identity must meet for a connection to
/// be accepted.
public struct PeerAddress: Hashable, Sendable {
    public var node: NodeID
    public var name: String
    /// A host name or an IP address, without brackets.
    public var host: String
    public var port: Int
    public var incarnation: UInt64
    /// The lowest boot counter that is accepted. The counter increases with each start of the peer, so a lower value
    /// reveals a rolled-back data directory.
    public var boot: UInt64
    /// The earliest accepted issue time of this peer's certificate, in seconds since 1970: see
    /// `NodeInfo.certifiedSince`.
    var certifiedSince: Int?

    public init(node: NodeID, name: String, host: String, port: Int, incarnation: UInt64, boot: UInt64) {
        self.node = node
        self.name = name
        self.host = host
        self.port = port
        self.incarnation = incarnation
        self.boot = boot
    }

    /// Creates the address of a node in the cluster map; `nil` if its `peerAddress` is not `host:port` (`[host]:port`
    /// for IPv6).
    public init?(_ info: NodeInfo) {
        guard let colon = info.peerAddress.lastIndex(of: ":"),
            let port = UInt16(info.peerAddress[info.peerAddress.index(after: colon)...]), port > 0
        else { return nil }
        var host = info.peerAddress[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") { host = host.dropFirst().dropLast() }
        guard !host.isEmpty else { return nil }
        self.init(
            node: info.id, name: info.name, host: String(host), port: Int(port), incarnation: info.incarnation,
            boot: info.boot)
        certifiedSince = info.certifiedSince
    }

    /// Whether the holder of this certificate may connect as this peer.
    package func admits(_ credential: Credential) -> Bool {
        var info = NodeInfo(id: node, name: name, address: "", peerAddress: "", incarnation: incarnation, boot: boot)
        info.certifiedSince = certifiedSince
        return credential.standing(among: [info]).permits(.participate)
    }
}

extension PeerAddress: CustomStringConvertible {
    /// The address as `host:port`, in the format of the cluster map.
    public var hostAndPort: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    public var description: String { "\(name) at \(hostAndPort)" }
}
