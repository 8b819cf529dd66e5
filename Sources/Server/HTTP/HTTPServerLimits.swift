internal import KVLimits

/// The limits of one HTTP server. A request that exceeds one is answered with 413, 431 or 408, or its connection is
/// closed.
public struct HTTPServerLimits: Hashable, Sendable {
    /// A connection is closed after this time when its request does not arrive, or its client does not read the answer.
    public var idleTimeout: Duration
    /// A connection without further requests is closed after this time, if it is longer than `idleTimeout`.
    public var keepAlive: Duration
    /// A body that takes longer than this plus one second per 64 KiB is answered with 408.
    public var bodyTimeout: Duration
    /// The longest header field in bytes.
    public var maximumHeaderFieldLength: Int
    /// The length of all header fields together in bytes.
    public var maximumHeadersLength: Int
    public var maximumHeaderCount: Int
    /// The limit of open connections; further ones wait in the operating system's backlog.
    public var maximumConnections: Int
    /// How many bytes of a refused body are read and discarded before the connection is closed, so that the client sees
    /// the answer.
    public var maximumDiscardedLength: Int
    /// The memory for large responses in flight, in bytes; further ones are rejected with 503.
    public var maximumResponseBytes = MemoryBudget.defaultLimit
    /// The same for large request bodies.
    package var maximumRequestBytes = MemoryBudget.defaultLimit

    public init(
        idleTimeout: Duration = .seconds(15), keepAlive: Duration = .seconds(120), bodyTimeout: Duration = .seconds(10),
        maximumHeaderFieldLength: Int = 32 << 10, maximumHeadersLength: Int = 32 << 10, maximumHeaderCount: Int = 100,
        maximumConnections: Int = 4_096, maximumDiscardedLength: Int = 64 << 20
    ) {
        self.idleTimeout = idleTimeout
        self.keepAlive = keepAlive
        self.bodyTimeout = bodyTimeout
        self.maximumHeaderFieldLength = maximumHeaderFieldLength
        self.maximumHeadersLength = maximumHeadersLength
        self.maximumHeaderCount = maximumHeaderCount
        self.maximumConnections = maximumConnections
        self.maximumDiscardedLength = maximumDiscardedLength
    }
}
