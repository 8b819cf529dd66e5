import KVProtocols
import KVReplication

/// Buffers the expirations of keys that start with a hash tag, until a `PartitionApplication`, such as a Redis
/// database, takes them. The buffer is needed because keys can expire after this node becomes the leader but before the
/// application starts. Times are monotonic milliseconds.
final class ExpirationLog {
    static let retention: UInt64 = 5_000

    /// For each hash tag, including its braces: when the oldest buffered expiration was added, and the expirations.
    private var expirationsByTag: [[UInt8]: (since: UInt64, expirations: [Expiration])] = [:]
    private var bytes: Int = 0
    private var nextSweepAt: UInt64 = 0
    /// The number of expirations that were dropped because of the memory limit.
    private(set) var droppedCount: UInt64 = 0

    func add(_ expiration: Expiration, now: UInt64) {
        let key: [UInt8] = expiration.key.bytes
        guard key.first == UInt8(ascii: "{"), let end = key.firstIndex(of: UInt8(ascii: "}")) else { return }
        guard bytes < Expiration.maximumQueueBytes else { return droppedCount += 1 }
        expirationsByTag[Array(key[...end]), default: (now, [])].expirations.append(expiration)
        bytes += expiration.memoryBytes
    }

    func take(_ tag: [UInt8]) -> [Expiration] {
        guard !expirationsByTag.isEmpty, let expirations = expirationsByTag.removeValue(forKey: tag)?.expirations else {
            return []
        }
        for expiration in expirations { bytes -= expiration.memoryBytes }
        return expirations
    }

    /// Drops the expirations of each tag that no application has taken within `retention`.
    func sweep(now: UInt64) {
        guard !expirationsByTag.isEmpty, now >= nextSweepAt else { return }
        nextSweepAt = now + Self.retention / 5
        for tag in expirationsByTag.compactMap({ now >= $1.since + Self.retention ? $0 : nil }) { _ = take(tag) }
    }
}
