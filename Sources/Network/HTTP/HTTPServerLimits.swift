internal import KVLimits

/// The limits of one HTTP server. A request that exceeds a limit gets a 413, 431 or 408 response, or its connection is
/// closed.
public struct HTTPServerLimits: Hashable, Sendable {
    /// How long a connection stays open while the server waits for a request's bytes, or for the client to read the
    /// response.
    public var idleTimeout: Duration
    /// How long a connection stays open between requests. If this is shorter than `idleTimeout`, `idleTimeout` applies.
    public var keepAlive: Duration
    /// The timeout for receiving a body, which is extended by one second per 64 KiB received. A slower request fails
    /// with 408.
    public var bodyTimeout: Duration
    /// The maximum length of one header field, in bytes.
    public var maximumHeaderFieldLength: Int
    /// The maximum total length of the header fields, in bytes.
    public var maximumHeadersLength: Int
    public var maximumHeaderCount: Int
    /// The maximum number of open connections. Additional ones wait in the listen backlog.
    public var maximumConnections: Int
    /// How many bytes of a rejected body are read and discarded before the connection is closed, so that the client
    /// receives the response.
    public var maximumDiscardedLength: Int
    /// The memory limit for all large responses in flight together, in bytes. Beyond it, large responses are rejected
    /// with 503.
    public var maximumResponseBytes = MemoryBudget.defaultLimit
    /// The memory limit for all large request bodies together, in bytes. Beyond it, large requests are rejected with
    /// 503.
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
