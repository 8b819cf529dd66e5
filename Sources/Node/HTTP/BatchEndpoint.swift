internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVLimits
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVService
internal import NIOCore

/// `POST /batch` runs many operations in one request and returns a status for each. It is not atomic: each operation
/// stands alone. Operations on one key run in the given order, those on different keys concurrently.
struct BatchEndpoint {
    let service: KeyService
    let bounds: BodyBounds

    func respond(_ request: RequestContext) async throws -> Response {
        try request.allow(.post)
        let query = try QueryParameters(request.query, known: ["timeout", "node"])
        try query.checkNode(service)
        let timeout = try query.timeout()
        let text = try await request.body.collect(upTo: bounds.json)
        let items = try await LargeWork.run(bytes: text.readableBytes) { try parse(text) }
        let answers = try await service.batch(
            items.map(\.operation), timeout: timeout, as: request.grant, lease: request.lease)
        let bytes = answers.reduce(0) { $0 + ($1?.outcome.valueBytes ?? 0) }
        let body = await LargeWork.run(bytes: bytes) { Self.encode(answers, to: items, lease: request.lease) }
        return Response(
            status: .ok, headers: [.contentType: HTTPField.json.value], body: .inPieces(body))
    }

    private static func encode(_ answers: [Answer?], to items: [NamedOperation], lease: MemoryLease) -> ByteBuffer {
        var json = JSONWriter(capacity: 64 + items.count * 128)
        json.beginObject()
        json.name("results")
        json.beginArray()
        for (item, answer) in zip(items, answers) {
            let length = json.count
            json.result(of: item) { () throws(Problem) in
                guard let answer else { throw BatchEndpoint.answerFull }
                // Escapes may have made the earlier values longer than their reservation.
                if case .value = answer.outcome { try lease.require(length + answer.outcome.valueBytes) }
                return answer
            }
        }
        json.endArray()
        json.endObject()
        return json.finish()
    }

    private static let answerFull = Problem(
        .contentTooLarge, "batch_answer_full",
        "the response has reached its limit of \(ServiceLimits.responseValueBytes) bytes of values; request this key again"
    )

    private func parse(_ buffer: ByteBuffer) throws(Problem) -> [NamedOperation] {
        do {
            return try buffer.withJSON { (json: inout JSONScanner) throws(JSONError) in
                var items: [NamedOperation]?
                try json.object { (name, json) throws(JSONError) in
                    guard name == "operations" else {
                        throw json.error("unknown field \"\(name)\"; expected operations")
                    }
                    items = try NamedOperation.list(&json, upTo: ServiceLimits.batchOperations, bounds)
                }
                guard let items else { throw json.error("the field \"operations\" is missing") }
                return items
            }
        } catch {
            throw .malformedJSON(error)
        }
    }
}
