import KVProtocols

/// Bounds the memory of the records that a leader loads to decide one transaction.
struct TransactionLoader {
    /// Values up to this length are kept without checking whether the transaction needs them.
    private static let shortValueBytes = 4 << 10

    private let transaction: Transaction
    private let wallMilliseconds: UInt64
    /// The keys of the gets in both branches: the branch that runs is not known until all keys are loaded.
    private var readKeys: Set<Key> = []
    private var readBytes = 0
    private var readValueCount = 0

    /// - Parameter wallMilliseconds: the time for evaluating expiry, in milliseconds since 1970.
    init(_ transaction: Transaction, wallMilliseconds: UInt64) {
        self.transaction = transaction
        self.wallMilliseconds = wallMilliseconds
        for case .get(let key) in transaction.then { readKeys.insert(key) }
        for case .get(let key) in transaction.otherwise { readKeys.insert(key) }
    }

    /// Whether the values loaded so far for the transaction's gets exceed its read limit.
    var isOverLimit: Bool {
        if let limit = transaction.readLimit, readBytes > Int(limit) { return true }
        return readBytes > Transaction.maximumReadBytes && readValueCount > 1
    }

    /// Counts a record towards the read limit, and returns the record to evaluate the transaction with. A long value
    /// that the transaction does not need is replaced by a short value that leads to the same decision, so the result
    /// must not be stored or sent to a replica.
    mutating func load(_ record: Record, of key: Key) -> Record {
        guard let value = record.value else { return record }
        if readKeys.contains(key), record.isLive(at: wallMilliseconds) {
            readBytes += value.count
            readValueCount += 1
            return record
        }
        guard value.count > Self.shortValueBytes else { return record }
        var compared: [[UInt8]] = []
        for test in transaction.tests where test.key == key {
            if case .value(let expected) = test.expectation { compared.append(expected) }
        }
        guard !compared.contains(value) else { return record }
        // The replacement must be the same number if the long value is a number, which is possible with leading zeros.
        // Zeros are inserted until it differs from all compared values. They neither change a number nor turn other
        // text into a number.
        var replacement = Array((Int64(counter: value).map { $0 < 0 ? "\($0)" : "+\($0)" } ?? "x").utf8)
        while compared.contains(replacement) { replacement.insert(UInt8(ascii: "0"), at: 1) }
        var record = record
        record.value = replacement
        return record
    }
}
