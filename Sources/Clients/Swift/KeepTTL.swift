public import KVProtocols

extension StoreClient {
    /// Stores a value like `put`. If `keepTTL` is true and the key exists, the key keeps its expiry. Otherwise the
    /// value never expires.
    @discardableResult public func put(
        _ key: String, _ value: some Collection<UInt8>, keepTTL: Bool, _ condition: Condition = .always
    ) async throws(StoreError) -> Version {
        try await connection.put(key, Array(value), keepTTL ? .keepExisting : .unlimited, condition)
    }

    /// Stores text as UTF-8. If `keepTTL` is true and the key exists, the key keeps its expiry.
    @discardableResult public func put(
        _ key: String, _ text: String, keepTTL: Bool, _ condition: Condition = .always
    ) async throws(StoreError) -> Version {
        try await put(key, text.utf8, keepTTL: keepTTL, condition)
    }

    /// Stores an `Encodable` value in the format of `put(_:value:ttl:_:)`. If `keepTTL` is true and the key exists, the
    /// key keeps its expiry.
    @discardableResult public func put(
        _ key: String, value: some Encodable, keepTTL: Bool, _ condition: Condition = .always
    ) async throws(StoreError) -> Version {
        try await put(key, ValueCoding.encode(value, key: key), keepTTL: keepTTL, condition)
    }
}

extension BatchOperation {
    /// A put that keeps the expiry of an existing key if `keepTTL` is true.
    public static func put(_ key: String, _ value: some Collection<UInt8>, keepTTL: Bool) -> BatchOperation {
        BatchOperation(key: key, action: .put(Array(value), ttl: nil), keepsTTL: keepTTL)
    }

    /// A put of text as UTF-8. `keepTTL` works as in the overload for bytes.
    public static func put(_ key: String, _ text: String, keepTTL: Bool) -> BatchOperation {
        put(key, text.utf8, keepTTL: keepTTL)
    }

    /// A put of an `Encodable` value, in the format of `StoreClient.put(_:value:ttl:_:)`. `keepTTL` works as in the
    /// overload for bytes.
    public static func put(_ key: String, value: some Encodable, keepTTL: Bool) throws(StoreError) -> BatchOperation {
        put(key, try ValueCoding.encode(value, key: key), keepTTL: keepTTL)
    }
}
