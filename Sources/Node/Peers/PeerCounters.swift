/// Cumulative counters for all links since startup. Pings and handshakes are not counted.
public struct PeerCounters: Hashable, Sendable {
    public var framesIn: UInt64 = 0
    public var framesOut: UInt64 = 0
    public var bytesIn: UInt64 = 0
    public var bytesOut: UInt64 = 0
    public var messagesIn: UInt64 = 0
    public var messagesOut: UInt64 = 0
    /// Messages that were not sent, because there was no connection, the queue was full, or the connection closed
    /// first.
    public var dropped: UInt64 = 0
    /// Received messages whose record did not match its checksum.
    public var corrupt: UInt64 = 0
    /// Connections closed because of invalid input.
    public var malformed: UInt64 = 0
    /// Connections that this node rejected, or that peers rejected.
    public var rejected: UInt64 = 0

    public init() {}
}
