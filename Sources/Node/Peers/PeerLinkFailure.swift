/// A peer to which this node has no working link, and the reason.
public struct PeerLinkFailure: Hashable, Sendable {
    public enum Kind: Hashable, Sendable {
        /// The peer's host name does not resolve: its machine may be gone, or name resolution is currently failing.
        case unresolved
        /// The peer cannot be reached at its address, or rejects this node.
        case unreachable
        /// This node reaches the peer, but the peer has not connected to this node.
        case noInbound
    }

    public var peer: PeerAddress
    public var kind: Kind
    /// A human-readable result of the last attempt.
    public var cause: String
    /// Whether the link has been missing for longer than a node takes to start.
    public var isLasting: Bool

    public init(peer: PeerAddress, kind: Kind, cause: String, isLasting: Bool) {
        self.peer = peer
        self.kind = kind
        self.cause = cause
        self.isLasting = isLasting
    }
}
