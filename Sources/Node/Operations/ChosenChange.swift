public import KVProtocols

/// A change as watchers hear of it.
public struct ChosenChange: Hashable, Sendable {
    public var key: Key
    public var record: Record
    /// The same for all changes of one transaction, which stand together: the version of the first.
    public var transaction: Version?

    public init(key: Key, record: Record, transaction: Version? = nil) {
        self.key = key
        self.record = record
        self.transaction = transaction
    }
}
