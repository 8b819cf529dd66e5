import KVRedisExecutor

/// The fixed limits of a Redis listener. Sizes are in bytes and times in milliseconds.
package enum ListenerLimits {
    // Exceeding a limit in this group is a protocol error, which closes the connection.
    package static let requestBytes = 144 << 20
    package static let argumentBytes: Int = 32 << 20
    package static let arguments = 1 << 20
    package static let inlineBytes = 64 << 10
    package static let unauthenticatedArguments = 10
    package static let unauthenticatedArgumentBytes = 16 << 10

    // Exceeding a limit in this group aborts the client's MULTI transaction.
    package static let queuedCommands = 300_000
    package static let queuedBytes = 144 << 20
    package static let watchedKeys = 10_000
    package static let watchedBytes = 4 << 20

    /// The amount of unread output above which a connection's commands wait. A subscriber is disconnected instead.
    package static let outputBytes = 32 << 20
    /// How long a connection may read none of its output before it is closed.
    package static let stalledOutputTimeout: UInt64 = 60_000
    package static let authenticationTimeout: UInt64 = 30_000

    /// The limit on the size of the queued work that closed connections leave behind. It applies separately to:
    /// - a listener's writes. Writes above the limit are discarded.
    /// - the subscription changes of each `SubscriptionQuota`. Above the limit, new subscriptions wait.
    static let abandonedBytes: Int = 32 << 20
    /// How many milliseconds a subscription waits because of `abandonedBytes` before it is rejected.
    static let subscriptionTimeout: UInt64 = 30_000

    /// How far a connection reads and parses ahead of the commands that are running.
    static let readAheadBytes = 1 << 20
    static let pipelinedCommands = 512
}

/// The configuration of one listener.
package struct ListenerSettings: Sendable {
    package let host: String
    package let port: Int
    /// The `host:port` that Sentinel replies advertise.
    package let address: String
    package let database: String
    package let timeoutMilliseconds: UInt64
    /// The maximum value length, which can rise with the cluster version.
    package var valueBytes: Int { valueLimit() }
    private let valueLimit: @Sendable () -> Int
    /// The limit on the total connections of all listeners that share a `ListenerMetrics`.
    package let maximumConnections: Int
    /// The limit on the total buffers of this listener's connections. Above it, the connection with the largest buffers
    /// is closed.
    package let bufferBytes: Int

    package init(
        host: String, port: Int, address: String, database: String, timeoutMilliseconds: UInt64,
        valueBytes: @autoclosure @escaping @Sendable () -> Int,
        maximumConnections: Int, bufferBytes: Int = 256 << 20
    ) {
        self.host = host
        self.port = port
        self.address = address
        self.database = database
        self.timeoutMilliseconds = timeoutMilliseconds
        valueLimit = valueBytes
        self.maximumConnections = maximumConnections
        self.bufferBytes = bufferBytes
    }

    func forClient(sender: UInt64) -> DatabaseClient.Settings {
        DatabaseClient.Settings(
            database: database, sender: sender, address: address, timeout: timeoutMilliseconds, valueBytes: valueBytes)
    }
}
