/// The limits of one command, transaction or script. Exceeding one changes nothing. Sizes are in bytes.
package struct CommandLimits: Hashable, Sendable {
    package static let databases = 16
    package static let keyBytes = 64 << 10
    /// Channels are matched against patterns on a node's event loop.
    package static let channelBytes = 1 << 10
    package static let patternBytes = 256
    /// Below the limit of a message between nodes.
    package static let replyBytes = 64 << 20
    /// The default of Redis's `proto-max-bulk-len`.
    static let redisStringBytes = 512 << 20

    /// The limits of a transaction record.
    static let transactionRecords: Int = 5_000
    static let transactionBytes: Int = 16 << 20
    /// A transaction must hold a value and the reply that returns it.
    package static let maximumValueBytes: Int = transactionBytes / 2

    /// The longest string or collection element: `max_redis_value_bytes`, but at most `maximumValueBytes`.
    package var valueBytes = 1 << 20
    /// The size at which a collection's head or page is split. Not part of the stored format.
    package var pageBytes = 2 << 10
    /// The defaults fit one transaction. The executor raises them when it can use a `WriteSet`.
    package var writtenRecords = transactionRecords
    package var writtenBytes = transactionBytes
    /// The reply to a request that writes is stored in a deduplication record. A pop of the longest element must fit.
    package var storedReplyBytes: Int = 9 << 20
    /// Keys that are read. The pages of a collection count only towards `readBytes`.
    package var readRecords = 25_000
    package var readBytes = 128 << 20
    /// See `RequestBudget`. The work is in the units of `Work`, and the memory excludes the arguments and Lua's heap.
    package var work = 4_000_000_000
    package var memoryBytes = 256 << 20

    package init() {}
}
