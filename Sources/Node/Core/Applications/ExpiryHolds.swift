import KVProtocols
import KVReplication

/// The key prefixes whose expiry a `PartitionApplication` has delayed, so that the keys it has read do not expire
/// before its transaction compares them.
///
/// For the replication protocol, a hold is equivalent to a slow clock. A hold cannot revive a key that was already
/// reported as expired, because such a key has a tombstone. Times are in milliseconds since 1970.
struct ExpiryHolds {
    static let maximumHoldMilliseconds: UInt64 = 5_000

    private var holds: [(prefix: [UInt8], since: UInt64)] = []

    var isEmpty: Bool { holds.isEmpty }

    mutating func hold(_ prefix: [UInt8], at wallTime: UInt64) {
        release(prefix)
        holds.append((prefix, wallTime))
    }

    mutating func release(_ prefix: [UInt8]) { holds.removeAll { $0.prefix == prefix } }

    /// Returns the time against which an operation checks expiry. Client operations always use the real time, and so
    /// do the deletes by which `ExpiryCommitter` commits an expiry that a listing has seen.
    func expiryClock(for pending: PendingOperation, now wallTime: UInt64) -> UInt64 {
        switch pending.origin {
        case .client, .batch, .peer, .detour: return wallTime
        case .internalRead where pending.operation.isWrite: return wallTime
        case .application, .internalRead:
            guard let key = pending.operation.key, let hold = holds.first(where: { key.hasPrefix($0.prefix) }),
                (hold.since..<hold.since + Self.maximumHoldMilliseconds).contains(wallTime)
            else { return wallTime }
            return hold.since
        }
    }
}
