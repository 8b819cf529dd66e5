public import KVProtocols

/// Events on the links, in order for each peer. Delivered on a transport thread, which must not be blocked.
public enum PeerEvent: Sendable {
    /// Messages can be sent to this peer.
    case connected(NodeID)
    /// The connection to or from this peer closed or timed out. Messages that have had no reply may be lost.
    case disconnected(NodeID)
    case received(from: NodeID, [PeerMessage])
    /// A peer was rejected. The reason is for the log and the node's status.
    case rejected(String)
}

/// The links to other nodes, as seen by the node's core. A simulator replaces the sockets.
public protocol PeerLinks: Sendable {
    /// Queues messages without waiting. They are dropped if there is no connection or its queue is full. That is safe,
    /// because every sender resends messages that get no reply.
    func send(_ messages: [PeerMessage], to node: NodeID)

    /// Whether a queue to the peer is at least half full. Large read results are then rejected, so that the other half
    /// remains available for replication.
    func isCongested(_ node: NodeID) -> Bool

    /// Records the last journal position (`mark`) that a peer announced. If this node later rejects the peer's
    /// handshake because the peer's boot counter is too low, it sends the mark back to the peer. Without the mark, the
    /// peer would not detect that its data directory was rolled back, and could form a quorum with nodes that are
    /// unaware of the rollback.
    func remember(_ mark: JournalMark)
}

extension PeerLinks {
    public func isCongested(_ node: NodeID) -> Bool { false }
    public func remember(_ mark: JournalMark) {}
}
