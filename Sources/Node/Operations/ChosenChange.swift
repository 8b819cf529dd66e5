public import KVProtocols

/// A committed ("chosen") change of one key, as it is reported to watchers.
public struct ChosenChange: Hashable, Sendable {
    public var key: Key
    public var record: Record
    /// Identifies the change's transaction by the version of its first change. A transaction's changes are consecutive.
    public var transaction: Version?

    public init(key: Key, record: Record, transaction: Version? = nil) {
        self.key = key
        self.record = record
        self.transaction = transaction
    }
}
