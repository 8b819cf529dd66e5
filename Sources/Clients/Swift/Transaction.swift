internal import Foundation
internal import KVDocuments
public import KVProtocols

/// What a transaction expects of a key.
public struct Comparison: Hashable, Sendable {
    enum Expectation: Hashable, Sendable {
        case exists
        case absent
        case version(Version)
        case value([UInt8])
    }

    public let key: String
    let expectation: Expectation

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
        var tests: [TransactionDocument.Comparison] = []
        for comparison in comparisons { tests.append(try TransactionDocument.Comparison(comparison)) }
        var branches: (then: [BatchItem], otherwise: [BatchItem]) = ([], [])
        for operation in then { branches.then.append(try BatchItem(operation, inTransaction: true)) }
        for operation in otherwise { branches.otherwise.append(try BatchItem(operation, inTransaction: true)) }
        let document = TransactionDocument(
            comparisons: tests, then: branches.then.map(\.document), otherwise: branches.otherwise.map(\.document))
        let key = comparisons.first?.key ?? then.first?.key ?? otherwise.first?.key
        let request = Request(
            .post, "/txn", key: try key.map { key throws(StoreError) in try Request.key(key) },
            headers: [("content-type", Reply.jsonType)], body: try Request.json(document),
            isWrite: (branches.then + branches.otherwise).contains { $0.isWrite })
        return try await call(request) { reply throws(StoreError) in
            let answer = try reply.document(TransactedDocument.self)
            let items = answer.committed ? branches.then : branches.otherwise
            let results = zip(items, answer.results).compactMap { item, document in item.result(document) }
            guard results.count == items.count, answer.results.count == items.count else { throw reply.isForeign() }
            return TransactionResult(isCommitted: answer.committed, results: results)
        }
    }
}

extension TransactionDocument.Comparison {
    fileprivate init(_ comparison: Comparison) throws(StoreError) {
        _ = try Request.key(comparison.key)
        self.init(key: comparison.key)
        switch comparison.expectation {
        case .exists: exists = true
        case .absent: absent = true
        case .version(let version): self.version = version.description
        case .value(let bytes):
            value = Data(bytes).base64EncodedString()
            encoding = "base64"
        }
    }
}
