public import KVProtocols

/// One operation of a batch or a transaction.
public struct BatchOperation: Hashable, Sendable {
    package enum Action: Hashable, Sendable {
        case get
        case put([UInt8], ttl: Duration?)
        case delete
        case increment(by: Int64, ttl: Duration?)
    }

    public let key: String
    package let action: Action
    package var keepsTTL = false

    public static func get(_ key: String) -> BatchOperation { BatchOperation(key: key, action: .get) }

    public static func put(_ key: String, _ value: some Collection<UInt8>, ttl: Duration? = nil) -> BatchOperation {
        BatchOperation(key: key, action: .put(Array(value), ttl: ttl))
    }

    public static func delete(_ key: String) -> BatchOperation { BatchOperation(key: key, action: .delete) }

    /// Adds to an integer, as `StoreClient.increment` does.
    public static func increment(_ key: String, by amount: Int64 = 1) -> BatchOperation {
        increment(key, by: amount, ttl: nil)
    }

    /// Adds to an integer, and sets the TTL if the increment creates the key, as `StoreClient.increment(_:by:ttl:)`
    /// does.
    public static func increment(_ key: String, by amount: Int64 = 1, ttl: Duration?) -> BatchOperation {
        BatchOperation(key: key, action: .increment(by: amount, ttl: ttl))
    }
}

/// The result of one operation of a batch or a transaction.
public struct BatchResult: Hashable, Sendable {
    /// The result of a `get`; `nil` when the key has no value.
    public var entry: Entry?
    /// The version that a `put` or an `increment` has written.
    public var version: Version?
    /// The new value after an `increment`.
    public var number: Int64?
    /// The error that the operation would have thrown as a single call. Only `StoreError.results` can have one.
    public var error: StoreError?

    package init(entry: Entry? = nil, version: Version? = nil, number: Int64? = nil, error: StoreError? = nil) {
        self.entry = entry
        self.version = version
        self.number = number
        self.error = error
    }
}

extension StoreClient {
    /// Runs many operations in few requests, and returns their results in the same order.
    ///
    /// The batch is not atomic: each operation may fail while others succeed. Operations on one key run in the order
    /// given. If the store rejects an operation as invalid, such as one whose value is too large for the cluster, it
    /// rejects all operations in the same request.
    ///
    /// The client's timeout applies separately to each group of 1000 operations. Operations that have not started when
    /// their group times out fail as `notApplied`, or as `unavailable` if they are gets.
    ///
    /// Cost: one request per 1000 operations or 2 MiB of values, and more for retries.
    /// - Throws: `StoreError` with all `results` if an operation failed; an absent key is not a failure. Its kind is
    ///   `outcomeUnknown` if any write was or may be applied, and otherwise that of the first failure. If an operation
    ///   is malformed, the kind is `invalid`, no operation has run, and there are no results.
    public func batch(_ operations: [BatchOperation]) async throws(StoreError) -> [BatchResult] {
        let results: [BatchResult] = try await connection.batch(operations)
        let pairs = zip(operations, results)
        guard let (key, cause) = pairs.lazy.compactMap({ pair in pair.1.error.map { (pair.0.key, $0) } }).first else {
            return results
        }
        let mayHaveWritten: Bool = pairs.contains { $0.action != .get && $1.error?.mayHaveHappened != false }
        let failedCount: Int = results.count { $0.error != nil }
        var error = StoreError(
            mayHaveWritten ? .outcomeUnknown : cause.kind,
            "\(failedCount) of \(results.count) operations of the batch failed, first on \"\(key)\": \(cause.message)",
            code: cause.code)
        error.results = results
        throw error
    }
}
