package import KVProtocols

/// The argument checks that do not depend on a cluster's configuration. They throw `StoreError` of the kind `invalid`.
package enum Arguments {
    /// The largest value size in bytes that any cluster can be configured to accept.
    private static let maximumValueBytes = 64 << 20
    /// The maximum TTL in seconds: 100 years.
    private static let maximumTTLSeconds = 3_153_600_000.0

    package static func validatedKey(_ text: String) throws(StoreError) -> Key {
        do {
            return try Key(text)
        } catch {
            throw StoreError(.invalid, error.description, code: "bad_key")
        }
    }

    package static func validatedValue(_ bytes: [UInt8]) throws(StoreError) -> [UInt8] {
        guard bytes.count <= maximumValueBytes else {
            throw StoreError(.invalid, "the value exceeds the maximum size of 64 MiB", code: "value_too_large")
        }
        return bytes
    }

    package static func ttlSeconds(_ ttl: Duration) throws(StoreError) -> Double {
        let seconds = ttl / .milliseconds(1) / 1_000
        guard seconds > 0, seconds <= maximumTTLSeconds else {
            throw StoreError(.invalid, "the TTL must be greater than 0 and at most 100 years")
        }
        return seconds
    }

    /// Validates a watch's heartbeat interval, and returns it in seconds.
    package static func heartbeatSeconds(_ interval: Duration) throws(StoreError) -> Int {
        guard interval >= .seconds(1), interval <= .seconds(60), interval.components.attoseconds == 0 else {
            throw StoreError(.invalid, "the heartbeat must be a whole number of seconds from 1 to 60")
        }
        return Int(interval.components.seconds)
    }

    static func check(timeout: Duration) throws(StoreError) {
        guard timeout > .zero, timeout <= .seconds(86_400) else {
            throw StoreError(.invalid, "the timeout must be greater than 0 and at most 24 hours")
        }
    }
}
