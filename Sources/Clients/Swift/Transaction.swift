public import KVProtocols

/// What a transaction expects of a key.
public struct Comparison: Hashable, Sendable {
    package enum Expectation: Hashable, Sendable {
        case exists
        case absent
        case version(Version)
        case value([UInt8])
    }

    public let key: String
    package let expectation: Expectation

    /// The key has a value.
    public static func exists(_ key: String) -> Comparison { Comparison(key: key, expectation: .exists) }

    /// The key has no value.
    public static func absent(_ key: String) -> Comparison { Comparison(key: key, expectation: .absent) }

    /// This is the key's version, as a read or a write returned it.
    public static func version(_ key: String, _ version: Version) -> Comparison {
        Comparison(key: key, expectation: .version(version))
    }

    /// The key has exactly this value.
    public static func value(_ key: String, _ value: some Collection<UInt8>) -> Comparison {
        Comparison(key: key, expectation: .value(Array(value)))
    }
}

/// What became of a transaction.
public struct TransactionResult: Hashable, Sendable {
    /// Whether every comparison held, so that the operations of `then` ran.
    public var isCommitted: Bool
    /// The results of the operations that ran, in the same order. None has an `error`.
    public var results: [BatchResult]

    package init(isCommitted: Bool, results: [BatchResult]) {
        (self.isCommitted, self.results) = (isCommitted, results)
    }
}

extension StoreClient {
    /// Runs the operations of `then` if every comparison holds, and those of `otherwise` if not. They take effect at
    /// one moment: nobody sees some of them without the others. Reads show the values of before.
    ///
    /// Unless the cluster has one partition, all keys have the same slot, which is that of the text in the first pair
    /// of braces: `{cart8}state` and `{cart8}items` can be used together. Each list has up to 128 items and names a key
    /// once; the values have up to 1 MiB together.
    ///
    /// Cost: that of a `put`, and about twice its work for the nodes. Without writes, that of a `get`.
    /// - Throws: `StoreError` of the kinds that `put` throws. A comparison that does not hold is no error.
    @discardableResult public func transaction(
        if comparisons: [Comparison] = [], then: [BatchOperation] = [], else otherwise: [BatchOperation] = []
    ) async throws(StoreError) -> TransactionResult {
        try await connection.transaction(if: comparisons, then: then, else: otherwise)
    }
}
