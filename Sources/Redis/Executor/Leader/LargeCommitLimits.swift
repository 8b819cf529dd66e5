import KVProtocols
import KVRedisCommands

/// The limits of a group commit that is divided into several transactions.
package struct LargeCommitLimits: Hashable, Sendable {
    /// The limits on the records and bytes that one request may read. The same limits apply separately to its writes.
    package var requestRecords: Int = 300_000
    package var requestBytes: Int = 160 << 20
    /// The maximum size of each step, which is one of the transactions into which the group commit is divided.
    package var stepRecords: Int = 1_000
    package var stepBytes: Int = 1 << 20
    /// The number of compared and written records above which a group commit is divided, even if its writes would fit a
    /// transaction.
    package var maximumUndividedRecords: Int = 26_000

    package init() {}

    /// Returns `limits`, raised to what a large commit supports.
    func raising(_ limits: CommandLimits) -> CommandLimits {
        var raised: CommandLimits = limits
        (raised.maximumWrittenRecords, raised.maximumWrittenBytes) = (requestRecords, requestBytes)
        (raised.maximumReadKeys, raised.maximumReadBytes) = (requestRecords, requestBytes)
        raised.maximumStoredReplyBytes = CommandLimits.maximumReplyBytes
        return raised
    }

    /// Whether the group commit must be divided into several transactions.
    /// - Parameter limits: the limits of a single transaction.
    func requiresLargeCommit(_ records: RecordSet, beyond limits: CommandLimits) -> Bool {
        records.writtenRecords > limits.maximumWrittenRecords || records.writtenBytes > limits.maximumWrittenBytes
            || records.touchedRecords > maximumUndividedRecords
    }
}
