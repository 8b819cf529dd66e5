internal import FoundationEssentials
internal import KVProtocols

/// Single-key requests.
extension HTTPConnection {
    func get(_ key: String) async throws(StoreError) -> Entry? {
        let parsedKey = try Arguments.validatedKey(key)
        var request = Request(.get, KeyTarget.make(key), key: parsedKey, headers: [("accept", Reply.rawMediaType)])
        request.batchOperation = .get(key)
        return try await call(request, fromBatchResult: { .some($0.entry) }) { reply throws(StoreError) in
            try reply.nilIfNotFound { () throws(StoreError) in
                try reply.expect(200, type: Reply.rawMediaType)
                return Entry(
                    key: key, value: reply.response.body, version: try reply.version(), expiresAt: try reply.expiry())
            }
        }
    }

    func put(
        _ key: String, _ value: [UInt8], _ lifetime: Lifetime, _ condition: StoreClient.Condition
    ) async throws(StoreError) -> Version {
        var request = Request(
            .put, KeyTarget.make(key), key: try Arguments.validatedKey(key),
            headers: [("content-type", Reply.rawMediaType)] + condition.headers,
            body: try Arguments.validatedValue(value),
            isWrite: true)
        switch lifetime {
        case .unlimited: request.batchOperation = .put(key, value)
        case .ttl(let ttl):
            request.query = [("ttl", String(try Arguments.ttlSeconds(ttl)))]
            request.batchOperation = .put(key, value, ttl: ttl)
        case .keepExisting: request.query = [("keep_ttl", "true")]
        case .until(let time): request.query = [("expires_at", String(time))]
        }
        if condition != .always { request.batchOperation = nil }
        return try await call(request, fromBatchResult: \.version) { reply throws(StoreError) in
            try reply.writeResult(key).version
        }
    }

    func delete(_ key: String, _ condition: StoreClient.Condition) async throws(StoreError) {
        let parsedKey = try Arguments.validatedKey(key)
        var request = Request(.delete, KeyTarget.make(key), key: parsedKey, headers: condition.headers, isWrite: true)
        if condition == .always { request.batchOperation = .delete(key) }
        try await call(request, fromBatchResult: { _ in () }) { reply throws(StoreError) in try reply.expect(204) }
    }

    func increment(_ key: String, by amount: Int64, ttl: Duration?) async throws(StoreError) -> Int64 {
        var fields = "\"by\":\(amount)"
        if let ttl { fields += ",\"ttl\":\(try Arguments.ttlSeconds(ttl))" }
        let parsedKey = try Arguments.validatedKey(key)
        var request = Request(
            .post, KeyTarget.make(key, .increment), key: parsedKey, headers: [("content-type", Reply.jsonMediaType)],
            body: Array("{\(fields)}".utf8), isWrite: true)
        request.batchOperation = .increment(key, by: amount, ttl: ttl)
        return try await call(request, fromBatchResult: \.number) { reply throws(StoreError) in
            guard let sum = try reply.writeResult(key).value.flatMap({ Int64($0) }) else {
                throw reply.notFromKVServerError()
            }
            return sum
        }
    }

    func ttl(_ key: String) async throws(StoreError) -> Expiry? {
        try await requestExpiry(Request(.get, KeyTarget.make(key, .ttl), key: try Arguments.validatedKey(key)))
    }

    func setTTL(
        _ key: String, _ ttl: Duration?, _ condition: StoreClient.Condition
    ) async throws(StoreError) -> Expiry? {
        var request = Request(
            ttl == nil ? .delete : .put, KeyTarget.make(key, .ttl), key: try Arguments.validatedKey(key),
            headers: condition.headers, isWrite: true)
        if let ttl {
            request.headers.append(("content-type", Reply.jsonMediaType))
            request.body = try Request.json(["ttl": try Arguments.ttlSeconds(ttl)])
        }
        return try await requestExpiry(request)
    }

    private func requestExpiry(_ request: Request) async throws(StoreError) -> Expiry? {
        try await call(request) { reply throws(StoreError) in
            try reply.nilIfNotFound { () throws(StoreError) -> Expiry in
                let document = try reply.document(TTLDocument.self)
                // `Duration` traps on huge numbers.
                guard let version = Version(document.version), (0...1e12).contains(document.ttl ?? 0) else {
                    throw reply.notFromKVServerError()
                }
                return Expiry(version: version, ttl: document.ttl.map { .seconds($0) }, expiresAt: document.expiresAt)
            }
        }
    }
}

extension StoreClient.Condition {
    fileprivate var headers: [(String, String)] {
        switch self {
        case .always: []
        case .ifAbsent: [("if-none-match", "*")]
        case .ifVersion(let version): [("if-match", "\"\(version)\"")]
        }
    }
}
