/// The transaction record: one member's list of a partition's transactions in progress (rule 12 in
/// docs/maintainers/protocol.md).
///
/// The transaction record is chosen (committed) by the same rules as any other record, and choosing it commits every
/// transaction that it lists. It is not a key, so it never appears in key listings or counts, and is never copied.
public struct Register: Hashable, Sendable {
    /// The version that a key had when the transaction began, or `.zero` if the key had no value or is overwritten
    /// without being read.
    public struct Expectation: Hashable, Sendable {
        public var key: Key
        public var version: Version

        public init(key: Key, version: Version) {
            self.key = key
            self.version = version
        }
    }

    /// One transaction.
    public struct Entry: Hashable, Sendable {
        /// One expectation for each key that the transaction refers to.
        public var expected: [Expectation]
        /// The records that the transaction writes, with their versions already assigned.
        public var writes: [KeyRecord]

        public init(expected: [Expectation], writes: [KeyRecord]) {
            self.expected = expected
            self.writes = writes
        }

        /// An upper bound on the encoded size. O(keys).
        public var bytes: Int {
            expected.reduce(0) { $0 + $1.key.bytes.count + Entry.overhead }
                + writes.reduce(0) { $0 + $1.key.bytes.count + ($1.record.value?.count ?? 0) + Entry.overhead }
        }

        private static let overhead = 64
    }

    public var version: Version
    /// The transactions in the order in which they take effect.
    public var entries: [Entry]

    public init(version: Version, entries: [Entry]) {
        self.version = version
        self.entries = entries
    }
}

/// A record with its key.
public struct KeyRecord: Hashable, Sendable {
    public var key: Key
    public var record: Record

    public init(key: Key, record: Record) {
        self.key = key
        self.record = record
    }
}
