import KVRedisExecutor

/// The fixed limits of a Redis listener. Sizes are in bytes and times in milliseconds.
package enum ListenerLimits {
    // Exceeding a limit in this group is a protocol error, which closes the connection.
    package static let maximumRequestBytes = 144 << 20
    package static let maximumArgumentBytes: Int = 32 << 20
    package static let maximumArguments = 1 << 20
    package static let maximumLineBytes = 64 << 10
    package static let maximumUnauthenticatedArguments = 10
    package static let maximumUnauthenticatedArgumentBytes = 16 << 10

    // Exceeding a limit in this group aborts the client's MULTI transaction.
    package static let maximumQueuedCommands = 300_000
    package static let maximumQueuedBytes = 144 << 20
    package static let maximumWatchedKeys = 10_000
    package static let maximumWatchedBytes = 4 << 20

    /// The amount of unread output above which a connection's commands wait. A subscriber is disconnected instead.
    package static let maximumOutputBytes = 32 << 20
    /// How long a connection may read none of its output before it is closed.
    package static let stalledOutputTimeout: UInt64 = 60_000
    package static let authenticationTimeout: UInt64 = 30_000

    /// The limit on the size of the queued work that closed connections leave behind. It applies separately to:
    /// - a listener's writes. Writes above the limit are discarded.
    /// - the subscription changes of each `SubscriptionQuota`. Above the limit, new subscriptions wait.
    static let maximumAbandonedBytes: Int = 32 << 20
    /// How many milliseconds a (P)SUBSCRIBE may wait for the backlog of subscription changes to fall to
    /// `maximumAbandonedBytes`. After that, the command is rejected.
    static let subscriptionTimeout: UInt64 = 30_000

    /// How far a connection reads and parses ahead of the commands that are running.
    static let readAheadBytes = 1 << 20
    static let maximumPipelinedCommands = 512
}

/// The configuration of one listener.
package struct ListenerSettings: Sendable {
    package let host: String
    package let port: Int
    /// The `host:port` that Sentinel replies advertise.
    package let address: String
    package let database: String
    package let timeoutMilliseconds: UInt64
    package let maximumValueBytes: Int
    /// The limit on the total connections of all listeners that share a `ListenerMetrics`.
    package let maximumConnections: Int
    /// The limit on the total buffers of this listener's connections. Above it, the connection with the largest buffers
    /// is closed.
    package let maximumBufferBytes: Int

    package init(
        host: String, port: Int, address: String, database: String, timeoutMilliseconds: UInt64,
        maximumValueBytes: Int,
        maximumConnections: Int, maximumBufferBytes: Int = 256 << 20
    ) {
        self.host = host
        self.port = port
        self.address = address
        self.database = database
        self.timeoutMilliseconds = timeoutMilliseconds
        self.maximumValueBytes = maximumValueBytes
        self.maximumConnections = maximumConnections
        self.maximumBufferBytes = maximumBufferBytes
    }

    func databaseClientSettings(sender: UInt64) -> DatabaseClient.Settings {
        DatabaseClient.Settings(
            database: database, listenerID: sender, address: address, timeout: timeoutMilliseconds,
            maximumValueBytes: maximumValueBytes)
    }
}
