internal import HTTPTypes
internal import KVHTTP
internal import KVOperations
internal import KVProtocols
internal import KVSecurity
internal import KVService
internal import NIOCore

/// A parsed request to `/kv/{key}`. The fast path and the general path both use it.
struct KeyRequest {
    private static let pathPrefix: StaticString = "/kv/"
    private static let incrementSuffix: StaticString = "/increment"
    /// As milliseconds, lower numbers are times before 1974, so they can only be meant as seconds or as a duration.
    private static let earliestExpiry: UInt64 = 100_000_000_000

    private enum Verb {
        case get, put, delete, increment
    }

    let key: Key
    private(set) var accept: String?
    let ifMatch: String?
    var ifNoneMatch: String?
    /// The media type of the body.
    private let mediaType: String?
    let timeout: Int
    /// Whether the client requested a local read, which uses only this node's replica and may be stale.
    let isLocal: Bool
    /// Whether the response to a write reports when each replica stored the write.
    let isTraced: Bool
    /// The expiry time that a put specifies instead of a TTL, in milliseconds since 1970.
    let expiresAt: UInt64?
    private let verb: Verb
    private var keepsExpiry: Bool = false
    private let ttl: [UInt8]?

    /// Parses the method, key, headers and query parameters, but not the body.
    /// - Throws: 400 for an invalid key or parameter, 405 for a method that this path doesn't support.
    init(_ head: borrowing RequestHead, service: KeyService) throws(Problem) {
        // The path is processed as bytes, because finding character boundaries is slow.
        let pathAfterPrefix = head.path.utf8.dropFirst(KeyRequest.pathPrefix.utf8CodeUnitCount)
        switch head.method {
        case .get, .head: verb = .get
        case .put: verb = .put
        case .delete: verb = .delete
        case .post where KeyRequest.isIncrement(pathAfterPrefix): verb = .increment
        case .post where head.path == "/kv/increment" && head.query?.contains("key=") == true: verb = .increment
        default:
            throw .methodNotAllowed(
                "GET, HEAD, PUT, DELETE" + (KeyRequest.isIncrement(pathAfterPrefix) ? ", POST" : ""))
        }
        accept = head.accept
        ifMatch = head.ifMatch
        ifNoneMatch = head.ifNoneMatch
        mediaType = verb == .put ? head.mediaType : nil
        var queryText: Substring? = head.query
        key = try KeyURLPath.key(
            verb == .increment
                ? pathAfterPrefix.dropLast(KeyRequest.incrementSuffix.utf8CodeUnitCount) : pathAfterPrefix,
            orIn: &queryText)
        // `KeyService` also checks the permission for the key, but only after the body has been read.
        do { try head.grant.require(covering: key.bytes) } catch { throw .forbidden(error.message) }
        if let simpleTimeout = KeyRequest.simpleQueryTimeout(in: queryText) {
            timeout = simpleTimeout
            isLocal = false
            isTraced = false
            ttl = nil
            expiresAt = nil
            return
        }
        let verbParameters =
            switch verb {
            case .get: ["consistency", "raw", "wait"]
            case .put: ["ttl", "expires_at", "keep_ttl", "trace"]
            case .delete, .increment: [String]()
            }
        let query = try QueryParameters(queryText, allowed: verbParameters + ["node", "timeout"])
        try query.rejectWait()
        timeout = try query.timeout()
        isLocal = try query.parseIsLocalRead(service)
        isTraced = try query.boolean("trace") ?? false
        if try query.boolean("raw") == true { accept = "application/octet-stream" }
        ttl = query.bytes("ttl")
        expiresAt = try query.integer("expires_at", in: 0...Int.max).map { UInt64($0) }
        if let problem = expiresAt.flatMap(KeyRequest.problem(withExpiry:)) {
            throw .badRequest("bad_parameter", problem)
        }
        if expiresAt != nil, ttl != nil || ValueBody.isJSON(mediaType) {
            throw .badRequest(
                "bad_parameter", "expires_at cannot be combined with ttl or with a JSON body" + KeyRequest.rawBodyHint)
        }
        keepsExpiry = try query.boolean("keep_ttl") ?? false
        if keepsExpiry, ttl != nil || expiresAt != nil || ValueBody.isJSON(mediaType) {
            throw .badRequest(
                "bad_parameter",
                "the keep_ttl parameter cannot be combined with ttl, expires_at or a JSON body" + KeyRequest.rawBodyHint
            )
        }
    }

    /// Why `expires_at` cannot have this value; `nil` if it can.
    static func problem(withExpiry time: UInt64) -> String? {
        guard time < earliestExpiry else { return nil }
        return "expires_at is in milliseconds since 1970, so \(time) would delete the key; "
            + advice(forEarlyExpiry: time)
    }

    private static func advice(forEarlyExpiry number: UInt64) -> String {
        switch number {
        case 0: "omit it for a value that does not expire"
        case ..<1_000_000_000: "for a duration in seconds, send ttl=\(number)"
        default: "for a time in seconds, send \(number)000"
        }
    }

    /// A hint for errors that reject a JSON body. A user may not have meant to send JSON: `curl -d` sets the content
    /// type of an HTML form, which this server treats as JSON.
    private static let rawBodyHint: String = "; send a raw value with Content-Type: application/octet-stream"

    /// Returns the request's timeout if the query is absent or has only a valid `timeout` parameter, as in most
    /// requests of the client libraries. Returns `nil` if the query needs full parsing.
    static func simpleQueryTimeout(in query: Substring?) -> Int? {
        guard let query else { return ServiceLimits.defaultTimeout }
        let name: String.UTF8View = "timeout=".utf8
        guard query.utf8.starts(with: name), query.utf8.count <= name.count + 9 else { return nil }
        var timeout: Int = 0
        for byte in query.utf8.dropFirst(name.count) {
            guard case let digit = byte &- UInt8(ascii: "0"), digit < 10 else { return nil }
            timeout = timeout * 10 + Int(digit)
        }
        return ServiceLimits.timeoutRange.contains(timeout) ? timeout : nil
    }

    private static func isIncrement(_ pathAfterPrefix: Substring.UTF8View) -> Bool {
        pathAfterPrefix.suffix(incrementSuffix.utf8CodeUnitCount).elementsEqual(incrementSuffix.description.utf8)
    }

    /// The maximum length of the request's body in bytes; `nil` if the request takes no body.
    func bodyLimit(_ limits: BodyLimits) -> Int? {
        switch verb {
        case .get, .delete: nil
        case .put: ValueBody.isJSON(mediaType) ? limits.maximumJSONBytes : limits.rawValueLimits.limit(for: key.bytes)
        case .increment: 1_024
        }
    }

    /// Parses the body.
    /// - Throws: 400 or 415 for an invalid body or condition.
    func parseOperation(_ body: ByteBuffer, for service: KeyService) throws(Problem) -> Operation {
        switch verb {
        case .get: return .get(key)
        case .delete: return .delete(key, try Condition(ifMatch: ifMatch, ifNoneMatch: ifNoneMatch))
        case .put:
            let condition = try Condition(ifMatch: ifMatch, ifNoneMatch: ifNoneMatch)
            let body = try ValueBody(body, type: mediaType, queryTTL: ttl)
            let expiry: UInt64 =
                keepsExpiry || body.keepsExpiry ? Operation.keptExpiry : expiresAt ?? service.expiry(ttl: body.ttl)
            return .put(key, value: body.value, expiresAt: expiry, condition)
        case .increment: return try parseIncrement(body, for: service)
        }
    }

    private func parseIncrement(_ body: ByteBuffer, for service: KeyService) throws(Problem) -> Operation {
        guard body.readableBytes > 0 else { return .increment(key, by: 1) }
        do {
            return try body.withJSON { (json: inout JSONScanner) throws(JSONError) in
                var by: Int64 = 1
                var valueFields = ValueFields()
                try json.object { (name, json) throws(JSONError) in
                    switch name {
                    case "by": by = try json.integer()
                    case "ttl": _ = try valueFields.read(name, &json)
                    default: throw json.error("unknown field \"\(name)\"; expected by or ttl")
                    }
                }
                return Operation.increment(key, by: by, expiresAt: service.expiry(ttl: valueFields.ttl))
            }
        } catch {
            throw .malformedJSON(error)
        }
    }
}

extension QueryParameters {
    func timeout() throws(Problem) -> Int {
        try integer("timeout", in: ServiceLimits.timeoutRange) ?? ServiceLimits.defaultTimeout
    }

    /// `WaitParameter` has taken the parameter from the query, unless its name is percent-encoded.
    func rejectWait() throws(Problem) {
        if bytes("wait") != nil { throw WaitParameter.invalid }
    }

    /// Whether the client requested a local read, which uses only this node's replicas. Also calls `checkNode`.
    func parseIsLocalRead(_ service: KeyService) throws(Problem) -> Bool {
        try checkNode(service)
        switch try text("consistency") {
        case nil, "linearizable": return false
        case "local": return true
        default: throw .badRequest("bad_parameter", "consistency must be linearizable or local")
        }
    }

    /// Rejects the request if its `node` parameter names another node.
    func checkNode(_ service: KeyService) throws(Problem) {
        guard let node = try text("node"), node != service.name else { return }
        throw .badRequest(
            "another_node",
            "the request is for \(node.prefix(64)), but this node is \(service.name); send it to that node or to the controller"
        )
    }
}

extension Condition {
    /// Reads the condition from a write's `If-Match` and `If-None-Match`.
    init(ifMatch: String?, ifNoneMatch: String?) throws(Problem) {
        guard let noneMatch = ifNoneMatch else {
            guard let match = ifMatch else {
                self = .none
                return
            }
            switch try EntityTags(match) {
            case .any: self = .present
            case .versions(let strong, _): self = .version(strong)
            }
            return
        }
        guard ifMatch == nil, noneMatch == "*" else {
            throw .badRequest("bad_condition", "a write accepts either If-Match or If-None-Match: *, but not both")
        }
        self = .absent
    }
}
