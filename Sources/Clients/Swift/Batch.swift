internal import Foundation
internal import KVDocuments
public import KVProtocols

/// One operation of a batch or a transaction.
public struct BatchOperation: Hashable, Sendable {
    enum Action: Hashable, Sendable {
        case get
        case put([UInt8], ttl: Duration?)
        case delete
        case increment(by: Int64, ttl: Duration?)
    }

    public let key: String
    let action: Action

    public static func get(_ key: String) -> BatchOperation { BatchOperation(key: key, action: .get) }

    public static func put(_ key: String, _ value: some Collection<UInt8>, ttl: Duration? = nil) -> BatchOperation {
        BatchOperation(key: key, action: .put(Array(value), ttl: ttl))
    }

    public static func delete(_ key: String) -> BatchOperation { BatchOperation(key: key, action: .delete) }

    /// Adds to an integer, as `StoreClient.increment` does.
    public static func increment(_ key: String, by amount: Int64 = 1) -> BatchOperation {
        increment(key, by: amount, ttl: nil)
    }

    /// Adds to an integer, and sets its expiry if that creates the key, as `StoreClient.increment(_:by:ttl:)` does.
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
    /// The sum of an `increment`.
    public var number: Int64?
    /// The error that the operation would have thrown by itself; `nil` when it succeeded.
    public var error: StoreError?

    init(entry: Entry? = nil, version: Version? = nil, number: Int64? = nil, error: StoreError? = nil) {
        self.entry = entry
        self.version = version
        self.number = number
        self.error = error
    }
}

extension StoreClient {
    /// Runs many operations with few requests, and returns the result of each, in the same order.
    ///
    /// The operations are not atomic together: each may fail while others succeed, so check every `error`. Operations
    /// on one key run in the order given. When the store refuses an operation as invalid, such as one whose value is
    /// too large for the cluster, it refuses all operations of the same request.
    ///
    /// Cost: a request for each 1000 operations or 2 MiB of values, and more for retries.
    /// - Throws: `StoreError` of the kind `invalid` when an operation is malformed. Nothing was done then.
    public func batch(_ operations: [BatchOperation]) async throws(StoreError) -> [BatchResult] {
        var items: [BatchItem] = []
        for operation in operations { items.append(try BatchItem(operation)) }
        var results: [BatchResult] = []
        while results.count < items.count {
            results += await run(BatchItem.part(of: items[results.count...]))
        }
        return results
    }

    /// Runs the items, and retries those that were not applied while there is time.
    private func run(_ items: [BatchItem]) async -> [BatchResult] {
        var results = [BatchResult](repeating: BatchResult(), count: items.count)
        var left = Array(items.indices)
        var attempts = Attempts(within: timeout)
        while !left.isEmpty {
            let found = await ask(left.map { items[$0] }, &attempts)
            for (index, result) in zip(left, found) { results[index] = result }
            left = BatchItem.repeatable(left, items, results)
            if found.contains(where: { $0.error?.code == Reply.cutOff }) {
                // The answer was full, and the next request asks for the rest.
                attempts.succeeded()
            } else if !left.isEmpty, !(await attempts.pause()) {
                break
            }
        }
        return results
    }

    private func ask(_ items: [BatchItem], _ attempts: inout Attempts) async -> [BatchResult] {
        do throws(StoreError) {
            let request = Request(
                .post, "/batch", headers: [("content-type", Reply.jsonType)], body: BatchItem.body(of: items),
                isWrite: items.contains { $0.isWrite })
            return try await call(request, &attempts) { reply throws(StoreError) in
                let documents = try reply.document(BatchResultsDocument.self).results
                let results = zip(items, documents).compactMap { item, document in item.result(document) }
                guard results.count == items.count, documents.count == items.count else { throw reply.isForeign() }
                if let error = results.compactMap(\.error).first(where: \.isPassing) {
                    report(error, at: reply.address)
                }
                return results
            }
        } catch {
            return items.map { $0.failed(error) }
        }
    }
}

/// An operation in the form in which it is sent.
struct BatchItem {
    /// The limits of one request. Nodes accept at least 3 MiB by default.
    private static let limits = (operations: 1_000, bytes: 2 << 20)

    let document: BatchDocument.Operation
    /// JSON; empty in a transaction, which is encoded as a whole.
    private let bytes: [UInt8]

    var key: String { document.key }
    var isWrite: Bool { document.op != "get" }

    init(_ operation: BatchOperation, inTransaction: Bool = false) throws(StoreError) {
        _ = try Request.key(operation.key)
        var document = BatchDocument.Operation(op: "get", key: operation.key)
        switch operation.action {
        case .get: break
        case .delete: document.op = "delete"
        case .put(let value, let ttl):
            document.op = "put"
            document.value = Data(try Request.value(value)).base64EncodedString()
            document.encoding = "base64"
            if let ttl { document.ttl = try Request.seconds(ttl) }
        case .increment(let amount, let ttl):
            document.op = "increment"
            document.by = amount
            if let ttl { document.ttl = try Request.seconds(ttl) }
        }
        self.document = document
        if inTransaction { bytes = [] } else { bytes = try Request.json(document) }
    }

    /// The items that fit into one request, but at least one.
    static func part(of items: ArraySlice<BatchItem>) -> [BatchItem] {
        var size = 0
        let part = items.prefix(limits.operations).prefix { item in
            size += item.bytes.count
            return size <= limits.bytes
        }
        return Array(part.isEmpty ? items.prefix(1) : part)
    }

    static func body(of items: [BatchItem]) -> [UInt8] {
        var body = Array(#"{"operations":["#.utf8)
        body += items.map(\.bytes).joined(separator: [UInt8(ascii: ",")])
        return body + Array("]}".utf8)
    }

    /// The operations that were not applied, and can be repeated without changing the order of one key's operations.
    /// - Parameter tried: indices of `items`, in order.
    static func repeatable(_ tried: [Int], _ items: [BatchItem], _ results: [BatchResult]) -> [Int] {
        var again: [Int] = []
        var settled: Set<[UInt8]> = []
        for index in tried.reversed() {
            let key = Array(items[index].key.utf8)
            if results[index].error?.isPassing == true, !settled.contains(key) {
                again.append(index)
            } else {
                settled.insert(key)
            }
        }
        return again.reversed()
    }

    /// The result of an operation whose whole request failed.
    func failed(_ error: StoreError) -> BatchResult {
        var error = error
        if !isWrite {
            if [.notApplied, .outcomeUnknown].contains(error.kind) { error.kind = .unavailable }
            error.mayHaveHappened = false
        }
        return BatchResult(error: error)
    }

    /// `nil` when the document doesn't answer this operation.
    func result(_ result: BatchResultsDocument.Result) -> BatchResult? {
        guard result.op == document.op, result.key.utf8.elementsEqual(key.utf8) else { return nil }
        let version = result.version.flatMap { Version($0) }
        switch (result.status, result.op) {
        case (204, "delete"), (200, "delete"): return BatchResult()
        case (200, "put"): return version.map { BatchResult(version: $0) }
        case (200, "increment"):
            guard let version, let number = result.value.flatMap({ Int64($0) }) else { return nil }
            return BatchResult(version: version, number: number)
        case (200, _):
            let found = EntryDocument(
                key: key, value: result.value, encoding: result.encoding, version: result.version ?? "",
                expiresAt: result.expiresAt)
            return Entry(found).map { BatchResult(entry: $0) }
        default:
            let problem = ProblemDocument(result)
            guard let error = Reply.failure(problem, isWrite: isWrite, version: nil) else { return nil }
            return error.code == Reply.absent ? BatchResult() : BatchResult(error: error)
        }
    }
}
