public import KVProtocols

/// A condition on a key that a transaction checks.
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

    /// This is the key's current version, as returned by a read or a write.
    public static func version(_ key: String, _ version: Version) -> Comparison {
        Comparison(key: key, expectation: .version(version))
    }

    /// The key has exactly this value.
    public static func value(_ key: String, _ value: some Collection<UInt8>) -> Comparison {
        Comparison(key: key, expectation: .value(Array(value)))
    }
}

/// The outcome of a transaction.
public struct TransactionResult: Hashable, Sendable {
    /// Whether every comparison held, so that the operations of `then` ran. If `false`, the operations of `else` ran
    /// instead, including their writes.
    public var isCommitted: Bool
    /// The results of the operations that ran, in the same order. None has an `error`.
    public var results: [BatchResult]

    package init(isCommitted: Bool, results: [BatchResult]) {
        self.isCommitted = isCommitted
        self.results = results
    }
}

extension StoreClient {
    /// Runs the operations of `then` if every comparison holds, and those of `otherwise` if not. They take effect
    /// atomically: no reader sees only some of them. Reads within the transaction return the values from before it.
    ///
    /// Unless the cluster has one partition, all keys must hash to the same slot. If a key's first pair of braces is
    /// not empty, only the text in it is hashed, so `{cart8}state` and `{cart8}items` can be used together. Each of the
    /// three lists may have up to 128 items. Each of `then` and `else` may have at most one get and one write per key.
    /// The values may total up to 1 MiB.
    ///
    /// Cost: that of a `put`, with about twice as much work for the nodes. Without writes, that of a `get`.
    /// - Throws: `StoreError` of the kinds that `put` throws. A comparison that does not hold is not an error.
    @discardableResult public func transaction(
        if comparisons: [Comparison] = [], then: [BatchOperation] = [], else otherwise: [BatchOperation] = []
    ) async throws(StoreError) -> TransactionResult {
        try await connection.transaction(if: comparisons, then: then, else: otherwise)
    }
}
