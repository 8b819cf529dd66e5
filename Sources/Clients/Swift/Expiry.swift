public import KVProtocols

/// When a key expires.
public struct Expiry: Hashable, Sendable {
    public var version: Version
    /// The remaining time by the server's clock; `nil` if the key does not expire.
    public var ttl: Duration?
    /// In milliseconds since 1970; `nil` if the key does not expire.
    public var expiresAt: UInt64?
}

/// The response of `/ttl/{key}`.
package struct TTLDocument: Decodable, Sendable {
    package var key: String
    package var version: String
    package var ttl: Double?
    package var expiresAt: UInt64?

    private enum CodingKeys: String, CodingKey {
        case key, version, ttl
        case expiresAt = "expires_at"
    }
}

extension StoreClient {
    /// The key's expiry; `nil` if the key does not exist. Cost and errors are those of `get`.
    public func ttl(_ key: String) async throws(StoreError) -> Expiry? {
        try await expiry(Request(.get, "/ttl/\(key.percentEncoded)", key: try Request.key(key)))
    }

    /// Durably sets the key's time to live without changing its value. The key gets a new version, and watches see a
    /// put.
    ///
    /// Cost: a `get` and a `put` between the nodes. Errors are those of `put`.
    /// - Parameter ttl: from now, above 0 and up to 100 years. `nil` removes the expiry.
    /// - Returns: the new expiry; `nil` if the key does not exist or has already expired.
    public func setTTL(
        _ key: String, _ ttl: Duration?, ifVersion version: Version? = nil
    ) async throws(StoreError) -> Expiry? {
        var request = Request(
            ttl == nil ? .delete : .put, "/ttl/\(key.percentEncoded)", key: try Request.key(key),
            headers: version.map { Condition.ifVersion($0).headers } ?? [], isWrite: true)
        if let ttl {
            request.headers.append(("content-type", Reply.jsonType))
            request.body = try Request.json(["ttl": try Request.seconds(ttl)])
        }
        return try await expiry(request)
    }

    private func expiry(_ request: Request) async throws(StoreError) -> Expiry? {
        try await call(request) { reply throws(StoreError) in
            try reply.unlessAbsent { () throws(StoreError) -> Expiry in
                let document = try reply.document(TTLDocument.self)
                // `Duration` traps on huge numbers.
                guard let version = Version(document.version), (0...1e12).contains(document.ttl ?? 0) else {
                    throw reply.isForeign()
                }
                return Expiry(version: version, ttl: document.ttl.map { .seconds($0) }, expiresAt: document.expiresAt)
            }
        }
    }
}
