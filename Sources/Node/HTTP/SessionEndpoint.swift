internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVService
internal import NIOCore

/// `POST /session` puts, renews and deletes the keys of a session, and returns a status for each, like a batch. A
/// session is a set of keys that a client keeps alive by renewing their TTL.
///
/// A put or renewal returns a *receipt* (`SessionReceipt`), which identifies the record that it wrote. The client
/// presents the receipt to renew or delete the key.
struct SessionEndpoint {
    private static let outdatedReceiptProblem = Problem(
        .conflict, "receipt_outdated",
        "the key has a later expiry than the receipt; if a renewal had an unknown outcome, retry with the new receipt",
        outcome: .notApplied)

    let service: KeyService
    let bodyLimits: BodyLimits

    func respond(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.post)
        let query = try QueryParameters(request.query, allowed: ["timeout", "node"])
        try query.checkNode(service)
        let timeout: Int = try query.timeout()
        let body: ByteBuffer = try await request.body.collect(upTo: bodyLimits.maximumJSONBytes)
        let (ttl, operations) = try await WorkOffloading.run(bytes: body.readableBytes) { try Self.parse(body) }
        let results: [SessionResult] = try await service.run(
            session: operations, ttl: ttl, timeout: timeout, as: request.grant, lease: request.responseLease)
        var json = JSONWriter(capacity: 64 + 128 * results.count)
        json.beginObject()
        json.name("results")
        json.beginArray()
        for (operation, result) in zip(operations, results) { Self.write(result, of: operation, to: &json) }
        json.endArray()
        json.endObject()
        return PreparedResponse(.ok, contentType: .json, body: json.finishBytes()).response
    }

    private static func write(_ result: SessionResult, of operation: SessionOperation, to json: inout JSONWriter) {
        json.beginObject()
        json.name("op")
        switch operation {
        case .put: json.string("put")
        case .renew: json.string("renew")
        case .delete: json.string("delete")
        }
        json.name("key")
        json.string(utf8: operation.key.bytes)
        switch result {
        case .stored(let receipt, let version):
            json.name("status")
            json.integer(200)
            json.name("receipt")
            json.string(receipt.description)
            json.name("version")
            json.string(version.description)
        case .deleted:
            json.name("status")
            json.integer(204)
        case .outdated(let receipt):
            outdatedReceiptProblem.write(to: &json, requestID: nil)
            json.name("receipt")
            json.string(receipt.description)
        case .failed(let failure):
            StatusMapping.problem(of: failure, to: operation).write(to: &json, requestID: nil)
            if case .put = operation, case .conditionFailed(let version?) = failure.outcome {
                json.name("version")
                json.string(version.description)
            }
        }
        json.endObject()
    }

    /// Returns the body's `ttl` and `operations` fields.
    private static func parse(_ body: ByteBuffer) throws(Problem) -> (Double, [SessionOperation]) {
        do {
            return try body.withJSON { (json: inout JSONScanner) throws(JSONError) in
                var ttl: Double?
                var operations: [SessionOperation]?
                try json.object { (name, json) throws(JSONError) in
                    switch name {
                    case "ttl": ttl = try json.double()
                    case "operations": operations = try parseOperations(&json)
                    default: throw json.error("unknown field \"\(name)\"; expected ttl or operations")
                    }
                }
                guard let ttl, let operations else { throw json.error("the body needs \"ttl\" and \"operations\"") }
                return (ttl, operations)
            }
        } catch {
            throw .malformedJSON(error)
        }
    }

    private static func parseOperations(_ json: inout JSONScanner) throws(JSONError) -> [SessionOperation] {
        var operations: [SessionOperation] = []
        try json.array { (json) throws(JSONError) in
            guard operations.count < ServiceLimits.maximumBatchOperations else {
                throw json.error("the list has more than \(ServiceLimits.maximumBatchOperations) operations")
            }
            operations.append(try parseOperation(&json))
        }
        return operations
    }

    private static func parseOperation(_ json: inout JSONScanner) throws(JSONError) -> SessionOperation {
        let start: Int = json.offset
        var name: String?
        var bytes: [UInt8]?
        var receipt: SessionReceipt?
        var condition: Condition = .none
        var valueFields = ValueFields()
        try json.object { (field, json) throws(JSONError) in
            switch field {
            case "op": name = try json.text()
            case "key": bytes = try json.string()
            case "value", "encoding": _ = try valueFields.read(field, &json)
            case "receipt":
                receipt = SessionReceipt(try json.text())
                if receipt == nil { throw json.error("the receipt is invalid; use the one from the last response") }
            case "if_version": condition = try parseCondition(&json)
            default:
                throw json.error("unknown field \"\(field)\"; expected op, key, value, encoding, if_version or receipt")
            }
        }
        guard let name, let bytes else { throw json.error("an operation needs \"op\" and \"key\"", at: start) }
        let key: Key = try json.key(bytes, at: start)
        switch (name, try valueFields.value(&json), receipt) {
        case ("put", let value?, nil): return .put(key, value: value, condition)
        case ("renew", nil, let receipt?) where condition == .none: return .renew(key, receipt)
        case ("delete", nil, let receipt?) where condition == .none: return .delete(key, receipt)
        default:
            throw json.error(
                "op must be \"put\" with a value, or \"renew\" or \"delete\" with only a receipt", at: start)
        }
    }

    private static func parseCondition(_ json: inout JSONScanner) throws(JSONError) -> Condition {
        let text: String = try json.text()
        if text == "absent" { return .absent }
        guard let version = Version(text) else {
            throw json.error("if_version is invalid; use \"absent\" or the \"version\" field of a response")
        }
        return .version([version])
    }
}
