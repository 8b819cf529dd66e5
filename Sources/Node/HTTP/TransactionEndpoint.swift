internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVLimits
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVSecurity
internal import KVService
internal import NIOCore

/// `POST /txn` compares some keys and then runs one of two lists of operations, atomically and at a single point in
/// time. All keys must hash to the same slot. Short requests take the fast path.
struct TransactionEndpoint: FastPath {
    let service: KeyService
    let bodyLimits: BodyLimits

    /// The maximum length of a body on the fast path, in bytes.
    let maximumBodyLength = 64 << 10
    /// The maximum length of any transaction's body, on either path.
    private var bodyLimitOnAnyPath: Int { min(bodyLimits.maximumJSONBytes, TransactionBody.maximumLength) }

    func respond(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.post)
        let body = try await request.body.collect(upTo: bodyLimitOnAnyPath)
        return try await withCheckedContinuation { continuation in
            let (query, grant, lease) = (request.query, request.grant, request.responseLease)
            WorkOffloading.start(bytes: body.readableBytes) {
                run(query, body, grant, lease) { continuation.resume(returning: $0) }
            }
        }.get().response
    }

    func handles(_ head: RequestHead) -> Bool { head.method == .post && head.contentLength <= bodyLimitOnAnyPath }

    func respond(
        _ head: RequestHead, body: ByteBuffer, requestID: String, on loop: any EventLoop,
        completion: @escaping @Sendable (PreparedResponse) -> Void
    ) {
        run(
            head.query, body, head.grant,
            MemoryLease(service.responseBudget, readOnlyTokenName: head.grant.readOnlyTokenName)
        ) { result in
            var response: PreparedResponse
            do throws(Problem) { response = try result.get() } catch {
                response = error.preparedResponse(requestID: requestID)
            }
            response.servedBy = service.name
            completion(response)
        }
    }

    private func run(
        _ query: Substring?, _ body: ByteBuffer, _ grant: Grant, _ lease: MemoryLease,
        completion: @escaping @Sendable (Result<PreparedResponse, Problem>) -> Void
    ) {
        do throws(Problem) {
            let query = try QueryParameters(query, allowed: ["timeout", "node"])
            try query.checkNode(service)
            let timeout = try query.timeout()
            let parsedBody = try TransactionBody(body, bodyLimits, for: service)
            let transaction = parsedBody.transaction
            let finish = { @Sendable (result: Result<Outcome, ServiceError>) in
                let outcome: Outcome
                switch result {
                case .success(let value): outcome = value
                case .failure(let error): return completion(.failure(Problem(error)))
                }
                WorkOffloading.start(bytes: outcome.valueBytes) {
                    completion(
                        Result { () throws(Problem) -> PreparedResponse in
                            var response = try parsedBody.prepareResponse(of: outcome, transaction)
                            lease.forceResize(to: response.body.count)
                            response.lease = lease
                            return response
                        })
                }
            }
            do throws(ServiceError) {
                try service.transact(
                    transaction, timeout: timeout, as: grant, lease: lease,
                    encodingExpansion: JSONWriter.maximumExpansion,
                    completion: finish)
            } catch {
                throw Problem(error)
            }
        } catch {
            completion(.failure(error))
        }
    }
}

extension TransactionBody {
    /// Builds the response to the transaction.
    /// - Throws: a `Problem` if the transaction was not applied, or its outcome is unknown.
    fileprivate func prepareResponse(of outcome: Outcome, _ transaction: Transaction) throws(Problem)
        -> PreparedResponse
    {
        let (comparisonsHeld, outcomes) = try StatusMapping.results(of: outcome, to: transaction)
        var json = JSONWriter(capacity: 64 + outcomes.count * 128)
        json.beginObject()
        json.name("committed")
        json.boolean(comparisonsHeld)
        json.name("results")
        json.beginArray()
        for (item, outcome) in zip(comparisonsHeld ? then : otherwise, outcomes) {
            json.result(of: item) { OperationResult(outcome: outcome, leader: nil) }
        }
        json.endArray()
        json.endObject()
        return PreparedResponse(.ok, contentType: .json, body: json.finishBytes())
    }
}

/// The body of a `POST /txn` request: `{"if": […], "then": […], "else": […]}`. Each field is optional.
struct TransactionBody {
    /// The maximum length of a body in bytes: enough for the maximum number of keys, and for values in which every byte
    /// is escaped.
    static let maximumLength = 8 << 20

    private(set) var comparisons: [Transaction.Test] = []
    private(set) var then: [NamedOperation] = []
    private(set) var otherwise: [NamedOperation] = []

    init(_ buffer: ByteBuffer, _ bodyLimits: BodyLimits, for service: KeyService) throws(Problem) {
        do {
            self = try buffer.withJSON { (json: inout JSONScanner) throws(JSONError) in
                try TransactionBody(&json, bodyLimits, for: service)
            }
        } catch {
            throw .malformedJSON(error)
        }
    }

    private init(_ json: inout JSONScanner, _ bodyLimits: BodyLimits, for service: KeyService) throws(JSONError) {
        try json.object { (name, json) throws(JSONError) in
            switch name {
            case "if":
                try json.array { (json) throws(JSONError) in
                    guard comparisons.count < ServiceLimits.maximumTransactionOperations else {
                        throw json.error(
                            "the list has more than \(ServiceLimits.maximumTransactionOperations) comparisons")
                    }
                    comparisons.append(try Self.parseComparison(&json))
                }
            case "then":
                then = try NamedOperation.parseList(
                    &json, upTo: ServiceLimits.maximumTransactionOperations, bodyLimits, for: service)
            case "else":
                otherwise = try NamedOperation.parseList(
                    &json, upTo: ServiceLimits.maximumTransactionOperations, bodyLimits, for: service)
            default: throw json.error("unknown field \"\(name)\"; expected if, then or else")
            }
        }
    }

    private static func parseComparison(_ json: inout JSONScanner) throws(JSONError) -> Transaction.Test {
        let start = json.offset
        var bytes: [UInt8]?
        var valueFields = ValueFields()
        var expected: [Transaction.Test.Expectation] = []
        try json.object { (name, json) throws(JSONError) in
            let fieldOffset = json.offset
            switch name {
            case "key": bytes = try json.string()
            case "version": expected.append(.version(try json.version()))
            case "absent", "exists":
                expected.append(try json.boolean() == (name == "exists") ? .present : .absent)
            case "value", "encoding": _ = try valueFields.read(name, &json)
            default:
                throw json.error(
                    "unknown field \"\(name)\"; expected key, version, value, encoding, exists or absent",
                    at: fieldOffset)
            }
        }
        guard let bytes else { throw json.error("a comparison needs a \"key\"", at: start) }
        if let value = try valueFields.value(&json) { expected.append(.value(value)) }
        guard expected.count == 1 else {
            throw json.error(
                "a comparison needs exactly one of \"version\", \"value\", \"exists\" or \"absent\"", at: start)
        }
        return Transaction.Test(try json.key(bytes, at: start), expected[0])
    }

    var transaction: Transaction {
        Transaction(tests: comparisons, then: then.map(\.operation), otherwise: otherwise.map(\.operation))
    }
}
