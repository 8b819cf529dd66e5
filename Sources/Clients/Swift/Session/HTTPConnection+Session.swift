internal import FoundationEssentials
internal import KVDocuments
internal import KVProtocols

extension HTTPConnection {
    func sendSessionSteps(
        _ steps: [SessionStep], ttl: Duration, within timeout: Duration
    ) async throws(StoreError) -> [SessionStep.Result] {
        let document = SessionRequestBody(ttl: try Arguments.ttlSeconds(ttl), operations: steps.map { .init($0) })
        let headers = [("content-type", Reply.jsonMediaType)]
        var request = Request(.post, "/session", headers: headers, body: try Request.json(document), isWrite: true)
        // The server gets only `timeout`, so that an unavailable partition does not hold back the other keys' results.
        // A late response is still useful, and the session does not wait for it before it sends another renewal.
        if steps.allSatisfy(\.isRenewal) { request.extraResponseTime = min(ttl, timeout * 8) }
        var retryBudget = RetryBudget(within: timeout)
        return try await retryBudget.run(isWrite: true) { retryBudget throws(StoreError) in
            var server = try await selectServer(nil, requiresRecentResponse: true, retryBudget)
            // The caller's `timeout` already leaves time to try another server.
            server.reservesFailoverTime = false
            return try await sendAttempt(request, server, retryBudget) { reply throws(StoreError) in
                try results(of: document.operations, in: reply)
            }
        }
    }

    private func results(
        of operations: [SessionRequestBody.Operation], in reply: Reply
    ) throws(StoreError) -> [SessionStep.Result] {
        let documents = try reply.document(BatchResultsDocument.self).results
        let results = zip(operations, documents).compactMap { $0.result($1) }
        guard results.count == operations.count, documents.count == operations.count else {
            throw reply.notFromKVServerError()
        }
        // Count a failed step as a failure of the node, because the node may be cut off from the key's leader while
        // other nodes can still reach that leader.
        for case .failed(let error) in results { recordServerFailure(error, at: reply.address) }
        return results
    }
}

/// The body of `POST /session`.
private struct SessionRequestBody: Encodable {
    struct Operation: Encodable {
        let op: String
        let key: String
        var value: String?
        var encoding: String?
        var ifVersion: String?
        var receipt: String?

        private enum CodingKeys: String, CodingKey {
            case op, key, value, encoding, receipt
            case ifVersion = "if_version"
        }

        init(_ step: SessionStep) {
            key = step.key.description
            switch step.action {
            case .put(let bytes, let version):
                op = "put"
                ifVersion = version?.description ?? "absent"
                value = Data(bytes).base64EncodedString()
                encoding = "base64"
            case .renew(let lastReceipt):
                op = "renew"
                receipt = lastReceipt
            case .delete(let lastReceipt):
                op = "delete"
                receipt = lastReceipt
            }
        }

        /// Converts the server's result for this operation. Returns `nil` if `result` is malformed or belongs to
        /// another operation.
        func result(_ result: BatchResultsDocument.Result) -> SessionStep.Result? {
            guard result.op == op, result.key.utf8.elementsEqual(key.utf8) else { return nil }
            let version: Version? = result.version.flatMap { Version($0) }
            return switch result.status {
            case 200 where op != "delete": result.receipt.map { .held(receipt: $0, version: version) }
            case 204 where op == "delete": .deleted
            case 404 where op != "put": .gone
            case 412: op == "put" ? .conflict(version) : .replaced
            case 409 where op != "put" && result.code == "receipt_outdated":
                result.receipt.map { .outdated(receipt: $0) }
            default: Reply.failure(ProblemDocument(result), isWrite: true, version: nil).map { .failed($0) }
            }
        }
    }

    let ttl: Double
    let operations: [Operation]
}
