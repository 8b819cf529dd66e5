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
            do throws(StoreError) {
                return try await send(document, as: request, server, retryBudget)
            } catch {
                guard error.code == "unknown_path" else { throw error }
                // Close the connection, because a load balancer may choose another node only for a new connection.
                request.headers = headers + [("connection", "close")]
                let failure = StoreError(
                    .notApplied, "\(server.address) does not support sessions; upgrade the nodes to 0.5.0 or later",
                    code: "sessions_unsupported")
                recordServerFailure(failure, at: server.address)
                throw failure
            }
        }
    }

    private func send(
        _ document: SessionRequestBody, as request: Request, _ server: SelectedServer, _ retryBudget: RetryBudget
    ) async throws(StoreError) -> [SessionStep.Result] {
        do throws(StoreError) {
            return try await sendAttempt(request, server, retryBudget) { reply throws(StoreError) in
                try results(of: document.operations, in: reply)
            }
        } catch {
            // Release 0.5.0 rejects the whole request if a put has a condition.
            guard error.code == "malformed_json", document.operations.contains(where: { $0.ifVersion != nil }) else {
                throw error
            }
            var (document, request) = (document, request)
            for index in document.operations.indices { document.operations[index].ifVersion = nil }
            request.body = try Request.json(document)
            return try await send(document, as: request, server, retryBudget)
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
    var operations: [Operation]
}
