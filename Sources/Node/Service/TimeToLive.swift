internal import KVSystem

/// Converts between times to live, in seconds, and expiry times, in milliseconds since 1970, by this machine's clock.
package enum TimeToLive {
    /// The expiry time for a TTL that starts now. Without a TTL it is 0, which means never.
    package static func expiry(_ ttl: Double?) -> UInt64 {
        ttl.map { Clocks.wallMilliseconds() + max(1, UInt64($0 * 1_000)) } ?? 0
    }

    package static func remaining(until expiresAt: UInt64) -> Double {
        Double(expiresAt - min(expiresAt, Clocks.wallMilliseconds())) / 1_000
    }
}
