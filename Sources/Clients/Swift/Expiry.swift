public import KVProtocols

/// When a key expires.
public struct Expiry: Hashable, Sendable {
    /// The key's version.
    public var version: Version
    /// The remaining time according to the server's clock, or `nil` if the key does not expire.
    public var ttl: Duration?
    /// When the key expires, in milliseconds since 1970; `nil` if it does not expire.
    public var expiresAt: UInt64?

    package init(version: Version, ttl: Duration? = nil, expiresAt: UInt64? = nil) {
        self.version = version
        self.ttl = ttl
        self.expiresAt = expiresAt
    }
}

/// The response of `/ttl/{key}`.
package struct TTLDocument: Decodable, Sendable {
    package var key: String
    package var version: String
    /// The remaining time in seconds.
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
        try await connection.ttl(key)
    }

    /// Durably sets the key's time to live without changing its value. The key gets a new version, and watches see a
    /// put.
    ///
    /// Cost: a `get` and a `put` between the nodes. Errors are those of `put`.
    /// - Parameters:
    ///   - key: an existing key.
    ///   - ttl: the time from now until the key expires, above 0 and up to 100 years. `nil` removes the expiry.
    ///   - version: if set, the TTL is changed only if the key has this version.
    /// - Returns: the new expiry; `nil` if the key does not exist or has already expired.
    public func setTTL(
        _ key: String, _ ttl: Duration?, ifVersion version: Version? = nil
    ) async throws(StoreError) -> Expiry? {
        try await connection.setTTL(key, ttl, version.map { .ifVersion($0) } ?? .always)
    }
}
