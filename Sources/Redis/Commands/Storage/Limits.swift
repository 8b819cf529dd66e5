/// The limits of one command, transaction or script. A request that exceeds a limit changes nothing. Sizes are in
/// bytes.
package struct CommandLimits: Hashable, Sendable {
    package static let databaseCount = 16
    package static let maximumKeyBytes = 64 << 10
    /// The maximum lengths of a channel and a pattern. They are low because matching runs on a node's event loop.
    package static let maximumChannelBytes = 1 << 10
    package static let maximumPatternBytes = 256
    /// The maximum size of a reply, which is below the size limit of a message between nodes.
    package static let maximumReplyBytes = 64 << 20
    /// The default of Redis's `proto-max-bulk-len`.
    static let redisMaximumStringBytes = 512 << 20

    /// The limits on the writes of one transaction of the store.
    static let transactionRecords: Int = 5_000
    static let transactionBytes: Int = 16 << 20
    /// The upper bound of `valueBytes`. A transaction must hold both a value and the reply that returns the value.
    package static let valueBytesCeiling: Int = transactionBytes / 2

    /// The maximum length of a string or collection element: `max_redis_value_bytes`, but at most `valueBytesCeiling`.
    package var valueBytes = 1 << 20
    /// The size at which a collection's head or page is split. Not part of the stored format.
    package var pageBytes = 2 << 10
    /// The limits on writes. The defaults fit one transaction of the store, and the executor raises them when it can
    /// use a `WriteSet`.
    package var maximumWrittenRecords = transactionRecords
    package var maximumWrittenBytes = transactionBytes
    /// The maximum reply size of a request that writes. It is limited because that reply is stored in a deduplication
    /// record, but it must be large enough for a pop of the longest element.
    package var maximumStoredReplyBytes: Int = 9 << 20
    /// The maximum number of keys read. The pages of a collection count only towards `maximumReadBytes`.
    package var maximumReadKeys = 25_000
    package var maximumReadBytes = 128 << 20
    /// The limits of a `RequestBudget`. The work limit is in the units of `Work`. The memory limit excludes the
    /// arguments and Lua's heap.
    package var workUnits = 4_000_000_000
    package var memoryBytes = 256 << 20

    package init() {}
}
