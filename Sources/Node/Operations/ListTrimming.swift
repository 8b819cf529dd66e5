public import KVProtocols

/// The parts of a listing that the client will not receive, and that a leader therefore need not read or send. The
/// default value trims nothing.
public struct ListTrimming: Hashable, Sendable {
    /// Unless this is empty, each group (see `Key.group`) is represented by its first live key, without a value.
    public var delimiter: [UInt8] = []
    /// If set, the listing ends before this key.
    public var end: Key?
    /// If set, only this many bytes of each value are sent.
    public var valueBytes: Int?
    /// Whether to send only the number of keys.
    public var countsOnly: Bool = false

    public init() {}
}

/// What a leader reports in place of the parts that a `ListTrimming` has removed from a page.
public struct TrimmedParts: Hashable, Sendable {
    /// The whole length of each entry's value, in bytes; empty unless values were truncated.
    public var valueSizes: [Int]
    /// The number of keys that were counted instead of sent, without those of unavailable partitions.
    public var keyCount: Int

    public init(valueSizes: [Int] = [], keyCount: Int = 0) {
        self.valueSizes = valueSizes
        self.keyCount = keyCount
    }
}
