internal import FoundationEssentials
internal import KVDocuments
internal import KVProtocols

/// Requests that carry several operations.
extension HTTPConnection {
    func batch(_ operations: [BatchOperation]) async throws(StoreError) -> [BatchResult] {
        var items: [BatchItem] = []
        for operation in operations { items.append(try BatchItem(operation)) }
        return await BatchRunner(timeout: timeout, send: send).run(items)
    }

    private func send(_ items: [BatchItem], _ retryBudget: inout RetryBudget) async throws(StoreError) -> [BatchResult]
    {
        let request = Request(
            .post, "/batch", headers: [("content-type", Reply.jsonMediaType)], body: BatchItem.body(of: items),
            isWrite: items.contains { $0.isWrite })
        return try await call(request, &retryBudget) { reply throws(StoreError) in
            let documents = try reply.document(BatchResultsDocument.self).results
            let results = zip(items, documents).compactMap { item, document in item.result(document) }
            guard results.count == items.count, documents.count == items.count else {
                throw reply.notFromKVServerError()
            }
            if let error = results.compactMap(\.error).first(where: \.isRetryable) {
                recordServerFailure(error, at: reply.address)
            }
            return results
        }
    }

    func transaction(
        if comparisons: [Comparison], then: [BatchOperation], else otherwise: [BatchOperation]
    ) async throws(StoreError) -> TransactionResult {
        var comparisonDocuments: [TransactionDocument.Comparison] = []
        for comparison in comparisons { comparisonDocuments.append(try TransactionDocument.Comparison(comparison)) }
        var branches: (then: [BatchItem], otherwise: [BatchItem]) = ([], [])
        for operation in then { branches.then.append(try BatchItem(operation, inTransaction: true)) }
        for operation in otherwise { branches.otherwise.append(try BatchItem(operation, inTransaction: true)) }
        let document = TransactionDocument(
            comparisons: comparisonDocuments, then: branches.then.map(\.document),
            otherwise: branches.otherwise.map(\.document))
        let key = comparisons.first?.key ?? then.first?.key ?? otherwise.first?.key
        let request = Request(
            .post, "/txn", key: try key.map { key throws(StoreError) in try Arguments.validatedKey(key) },
            headers: [("content-type", Reply.jsonMediaType)], body: try Request.json(document),
            isWrite: (branches.then + branches.otherwise).contains { $0.isWrite })
        return try await call(request) { reply throws(StoreError) in
            let response = try reply.document(TransactionResultDocument.self)
            let items = response.committed ? branches.then : branches.otherwise
            let results = zip(items, response.results).compactMap { item, document in item.result(document) }
            guard results.count == items.count, response.results.count == items.count else {
                throw reply.notFromKVServerError()
            }
            return TransactionResult(isCommitted: response.committed, results: results)
        }
    }
}

extension TransactionDocument.Comparison {
    fileprivate init(_ comparison: Comparison) throws(StoreError) {
        _ = try Arguments.validatedKey(comparison.key)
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
