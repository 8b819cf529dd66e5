internal import KVHTTP
internal import KVProtocols

/// Decodes the key in a URL path. The key is percent-decoded once, may span several path segments, and is not
/// normalized.
///
/// A `POST` to a path that ends in `/increment` increments the key before that suffix. A key that itself ends in
/// `/increment` is accessible with the other methods.
///
/// A path without a key takes it from the parameter `key` instead, which proxies do not normalize.
enum KeyURLPath {
    /// Returns the key of a request.
    /// - Parameter query: loses the parameter `key` if that is used.
    static func key(_ raw: Substring.UTF8View, orIn query: inout Substring?) throws(Problem) -> Key {
        guard raw.isEmpty, let encoded = QueryParameters.removeKey(from: &query) else { return try key(raw) }
        guard let bytes = percentDecoded(encoded.utf8, plusIsSpace: true) else {
            throw .badRequest("bad_key", "the key has an invalid escape; encode '%' as %25")
        }
        return try key(bytes)
    }

    private static func key(_ raw: Substring.UTF8View) throws(Problem) -> Key {
        guard let bytes = percentDecoded(raw) else {
            throw .badRequest(
                "bad_key", "the path contains a '%' that is not followed by two hexadecimal digits; encode '%' as %25")
        }
        return try key(bytes)
    }

    static func key(_ bytes: [UInt8]) throws(Problem) -> Key {
        do {
            return try Key(validating: bytes)
        } catch {
            throw .badRequest("bad_key", error.description)
        }
    }
}

/// The limits on the length of request bodies and of the values in them, in bytes.
struct BodyLimits {
    /// The limit for one ordinary value, whether it is sent raw or inside a JSON body. It never exceeds
    /// `maximumJSONBytes`.
    let maximumValueBytes: Int
    /// The limit for a JSON body. JSON escaping makes a value longer, so a value that consists mostly of escapes may
    /// not fit, and must then be sent raw.
    let maximumJSONBytes: Int
    /// The limits for a body that is a raw value. `maximumJSONBytes` caps the ordinary limit, but not a higher limit
    /// for Redis records, because a restore must be able to write those records.
    let rawValueLimits: ValueLimits

    /// Derives the limits from the node's value limits. Without `maximumBodyLength`, a JSON body has space for one
    /// value of the maximum size in base64, plus extra space for the small values of a batch.
    init(_ limits: ValueLimits, maximumBodyLength: Int?) {
        maximumJSONBytes = maximumBodyLength ?? 2 * limits.ordinary + 1 << 20
        maximumValueBytes = min(limits.ordinary, maximumJSONBytes)
        rawValueLimits = ValueLimits(
            ordinary: maximumValueBytes, redis: limits.redis > limits.ordinary ? limits.redis : maximumValueBytes)
    }
}
