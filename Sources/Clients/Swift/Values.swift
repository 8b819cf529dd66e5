internal import FoundationEssentials
public import KVProtocols

extension StoreClient {
    /// Writes text as UTF-8. Limits, cost and errors are those of `put` with bytes.
    @discardableResult public func put(
        _ key: String, _ text: String, ttl: Duration? = nil, _ condition: Condition = .always
    ) async throws(StoreError) -> Version {
        try await put(key, text.utf8, ttl: ttl, condition)
    }

    /// Writes a `Codable` value. Limits, cost and errors are those of `put` with bytes.
    ///
    /// A `String` is stored as UTF-8, `Data` and `[UInt8]` as they are, and any other type as JSON. An integer is
    /// therefore decimal text, as `increment` requires. Dates are in the default format of `JSONEncoder`.
    /// - Throws: also `invalid` with the code `bad_value` if the value is an optional, or cannot be encoded.
    @discardableResult public func put(
        _ key: String, value: some Encodable, ttl: Duration? = nil, _ condition: Condition = .always
    ) async throws(StoreError) -> Version {
        try await put(key, ValueCoding.encode(value, key: key), ttl: ttl, condition)
    }

    /// Reads a value that `put(_:value:ttl:_:)` has written; `nil` if the key does not exist.
    /// - Throws: the errors of `get`, and `invalid` with the code `bad_value` if the value is not of that type.
    public func get<Value: Decodable>(_ key: String, as type: Value.Type) async throws(StoreError) -> Value? {
        try await get(key)?.decoded(as: type)
    }
}

extension Entry {
    /// The value as a `String`, as bytes, or decoded from JSON.
    /// - Throws: `invalid` with the code `bad_value` if the value is not of that type.
    public func decoded<Value: Decodable>(as type: Value.Type) throws(StoreError) -> Value {
        try ValueCoding.decode(value, key: key)
    }
}

extension Change {
    /// Like `Entry.decoded(as:)`; `nil` if the change has no value.
    public func decoded<Value: Decodable>(as type: Value.Type) throws(StoreError) -> Value? {
        guard let value else { return nil }
        return try ValueCoding.decode(value, key: key) as Value
    }
}

extension BatchOperation {
    /// Writes text as UTF-8.
    public static func put(_ key: String, _ text: String, ttl: Duration? = nil) -> BatchOperation {
        put(key, text.utf8, ttl: ttl)
    }

    /// Writes a `Codable` value, in the format of `StoreClient.put(_:value:ttl:_:)`.
    /// - Throws: `invalid` with the code `bad_value` if the value cannot be encoded.
    public static func put(
        _ key: String, value: some Encodable, ttl: Duration? = nil
    ) throws(StoreError) -> BatchOperation {
        put(key, try ValueCoding.encode(value, key: key), ttl: ttl)
    }
}

extension Comparison {
    /// The key has exactly this text, as UTF-8.
    public static func value(_ key: String, _ text: String) -> Comparison { value(key, text.utf8) }
}

/// Converts Swift values to and from their stored form. Errors give the location of a mismatch, but never quote the
/// value.
enum ValueCoding {
    /// Encodes a value. It compares the exact type before any cast, because a cast to `[UInt8]` would also accept an
    /// empty array of another type.
    static func encode<Value: Encodable>(_ value: Value, key: String) throws(StoreError) -> [UInt8] {
        // As JSON, an optional string would get quotes, and nil would become the text "null".
        guard !(Value.self is any OptionalValue.Type) else {
            throw StoreError(
                .invalid, "the value for \"\(key)\" is an optional; unwrap it, or delete the key", code: "bad_value")
        }
        if Value.self == String.self, let text = value as? String { return Array(text.utf8) }
        if Value.self == Data.self, let data = value as? Data { return Array(data) }
        if Value.self == [UInt8].self, let bytes = value as? [UInt8] { return bytes }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        do {
            return Array(try encoder.encode(value))
        } catch {
            let reason =
                if case EncodingError.invalidValue(_, let context) = error { context.debugDescription } else {
                    "\(error)"
                }
            throw StoreError(.invalid, "cannot encode the value for \"\(key)\" as JSON: \(reason)", code: "bad_value")
        }
    }

    static func decode<Value: Decodable>(_ bytes: [UInt8], key: String) throws(StoreError) -> Value {
        func decodingError(_ reason: String) -> StoreError {
            StoreError(.invalid, "cannot decode the value of \"\(key)\" as \(Value.self): \(reason)", code: "bad_value")
        }
        if Value.self == [UInt8].self, let value = bytes as? Value { return value }
        if Value.self == Data.self, let value = Data(bytes) as? Value { return value }
        if Value.self == String.self {
            guard let text = String(validating: bytes, as: UTF8.self), let value = text as? Value else {
                throw decodingError("it is not valid UTF-8; read it as bytes")
            }
            return value
        }
        do { return try JSONDecoder().decode(Value.self, from: Data(bytes)) } catch {
            throw decodingError(reason(of: error))
        }
    }

    private static func reason(of error: any Error) -> String {
        func location(_ path: [any CodingKey]) -> String {
            path.isEmpty ? "it" : "the field " + path.map(\.stringValue).joined(separator: ".")
        }
        return switch error as? DecodingError {
        case .keyNotFound(let name, let context): "\(location(context.codingPath + [name])) is missing"
        case .valueNotFound(_, let context): "\(location(context.codingPath)) is null"
        case .typeMismatch(let type, let context): "\(location(context.codingPath)) is not of the type \(type)"
        case .dataCorrupted(let context): "\(location(context.codingPath)) is not valid JSON for its type"
        default: "\(error)"
        }
    }
}

private protocol OptionalValue {}

extension Optional: OptionalValue {}
