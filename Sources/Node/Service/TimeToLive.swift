/// Converts between times to live, in seconds, and expiry times, in milliseconds since 1970, by the cluster's time.
extension KeyService {
    /// The expiry time for a TTL that starts now. Without a TTL it is 0, which means never.
    package func expiry(ttl: Double?) -> UInt64 {
        ttl.map { expiry(afterMilliseconds: max(1, UInt64($0 * 1_000))) } ?? 0
    }

    package func remainingTTL(until expiresAt: UInt64) -> Double {
        Double(expiresAt - min(expiresAt, clusterTime)) / 1_000
    }
}
