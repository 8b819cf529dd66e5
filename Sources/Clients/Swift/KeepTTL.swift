public import KVProtocols

extension StoreClient {
    /// Like `put`. With `keepTTL`, an existing key keeps its expiry. In all other cases the value never expires.
    @discardableResult public func put(
        _ key: String, _ value: some Collection<UInt8>, keepTTL: Bool, _ condition: Condition = .always
    ) async throws(StoreError) -> Version {
        try await connection.put(key, Array(value), keepTTL ? .kept : .unlimited, condition)
    }

    /// As above, for text as UTF-8.
    @discardableResult public func put(
        _ key: String, _ text: String, keepTTL: Bool, _ condition: Condition = .always
    ) async throws(StoreError) -> Version {
        try await put(key, text.utf8, keepTTL: keepTTL, condition)
    }

    /// As above, in the format of `put(_:value:ttl:_:)`.
    @discardableResult public func put(
        _ key: String, value: some Encodable, keepTTL: Bool, _ condition: Condition = .always
    ) async throws(StoreError) -> Version {
        try await put(key, ValueCoding.encode(value, key: key), keepTTL: keepTTL, condition)
    }
}

extension BatchOperation {
    /// A put that keeps the expiry of an existing key if `keepTTL` is true. That needs cluster level 10, and otherwise
    /// fails with the code `upgrade_unfinished`, or as `invalid` on servers before release 0.5.0.
    public static func put(_ key: String, _ value: some Collection<UInt8>, keepTTL: Bool) -> BatchOperation {
        BatchOperation(key: key, action: .put(Array(value), ttl: nil), keepsTTL: keepTTL)
    }

    /// As above, for text as UTF-8.
    public static func put(_ key: String, _ text: String, keepTTL: Bool) -> BatchOperation {
        put(key, text.utf8, keepTTL: keepTTL)
    }

    /// As above, in the format of `StoreClient.put(_:value:ttl:_:)`.
    public static func put(_ key: String, value: some Encodable, keepTTL: Bool) throws(StoreError) -> BatchOperation {
        put(key, try ValueCoding.encode(value, key: key), keepTTL: keepTTL)
    }
}
