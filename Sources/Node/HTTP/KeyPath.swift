internal import KVHTTP
internal import KVProtocols

/// The encoding of keys in paths: percent-decoded once, with several segments allowed and no normalization. `POST` to a
/// path that ends in `/increment` increments the key before that suffix. A key that itself ends in `/increment` is
/// accessible with the other methods.
enum KeyPath {
    static func key(_ raw: Substring.UTF8View) throws(Problem) -> Key {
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

/// The limits on body lengths, in bytes.
struct BodyBounds {
    let value: Int
    /// The limit for any body. JSON escapes make a value longer; a value of mostly escapes that does not fit must be
    /// sent raw.
    let json: Int
    /// The limits for a raw value. The records of Redis databases must be restorable, so `json` does not limit them.
    let raw: ValueLimits

    /// By default, a body has space for one value as base64 in JSON, and as much again for small values in a batch.
    init(_ limits: ValueLimits, maximumBodyLength: Int?) {
        json = maximumBodyLength ?? 2 * limits.ordinary + 1 << 20
        value = min(limits.ordinary, json)
        raw = ValueLimits(ordinary: value, redis: limits.redis > limits.ordinary ? limits.redis : value)
    }
}
