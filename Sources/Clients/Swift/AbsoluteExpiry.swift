package import KVProtocols

extension StoreClient {
    /// As `put`, with an expiry time instead of a TTL. Servers before release 0.3.0 reject it.
    /// - Parameter expiresAt: in milliseconds since 1970; 0 means never.
    package func put(_ key: Key, _ value: [UInt8], expiresAt: UInt64, _ condition: Condition) async throws(StoreError) {
        let name: String = key.description
        let request = Request(
            .put, Request.path(name), expiresAt == 0 ? [] : [("expires_at", String(expiresAt))], key: key,
            headers: [("content-type", Reply.rawType)] + condition.headers, body: try Request.value(value),
            isWrite: true)
        _ = try await call(request) { reply throws(StoreError) in try reply.written(name).version }
    }
}
