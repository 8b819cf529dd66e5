internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVService
internal import NIOCore

/// `/ttl/{key}`: `GET` returns the key's time to live, `PUT` sets it and `DELETE` removes it.
struct TTLEndpoint {
    private static let maximumBodyLength = 1_024

    let service: KeyService

    func respond(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head, .put, .delete)
        var queryText: Substring? = request.query
        let key = try KeyURLPath.key(request.path.utf8.dropFirst("/ttl/".utf8.count), orIn: &queryText)
        let query = try QueryParameters(queryText, allowed: ["timeout", "node"])
        try query.checkNode(service)
        let timeout = try query.timeout()
        if request.method == .get || request.method == .head {
            let result = try await service.execute(
                .get(key), timeout: timeout, as: request.grant, lease: request.responseLease
            )
            .result
            guard case .value(let record) = try StatusMapping.success(of: result, to: .get(key)) else {
                throw StatusMapping.unexpectedResultProblem
            }
            return response(key, record.version, expiresAt: record.expiresAt, leader: result.leader)
        }
        let condition = try Condition(ifMatch: request.headers[.ifMatch], ifNoneMatch: nil)
        var expiresAt: UInt64 = 0
        if request.method == .put {
            expiresAt = service.expiry(
                ttl: try Self.ttl(in: try await request.body.collect(upTo: Self.maximumBodyLength)))
        }
        let result = try await service.setExpiry(
            of: key, to: expiresAt, condition, timeout: timeout, as: request.grant, lease: request.responseLease)
        let success = try StatusMapping.success(of: result, to: .put(key, value: [], expiresAt: expiresAt, condition))
        guard case .written(_, let version, _, _, _) = success else { throw StatusMapping.unexpectedResultProblem }
        return response(key, version, expiresAt: expiresAt, leader: result.leader)
    }

    private static func ttl(in body: ByteBuffer) throws(Problem) -> Double {
        do {
            return try body.withJSON { (json: inout JSONScanner) throws(JSONError) in
                var valueFields = ValueFields()
                try json.object { (name, json) throws(JSONError) in
                    guard name == "ttl" else { throw json.error("unknown field \"\(name)\"; expected ttl") }
                    _ = try valueFields.read(name, &json)
                }
                guard let ttl = valueFields.ttl else { throw json.error("the field \"ttl\" is missing or null") }
                return ttl
            }
        } catch {
            throw .malformedJSON(error, hint: "send {\"ttl\":SECONDS}, or use DELETE to remove the TTL")
        }
    }

    private func response(_ key: Key, _ version: Version, expiresAt: UInt64, leader: String?) -> Response {
        var json = JSONWriter(capacity: key.bytes.count + 128)
        json.beginObject()
        json.name("key")
        json.string(utf8: key.bytes)
        json.name("version")
        json.string(version)
        json.name("ttl")
        if expiresAt == 0 {
            json.null()
        } else {
            json.raw(Array(String(service.remainingTTL(until: expiresAt)).utf8))
            json.name("expires_at")
            json.integer(expiresAt)
        }
        json.endObject()
        return PreparedResponse(.ok, leader: leader, contentType: .json, body: json.finishBytes()).response
    }
}
