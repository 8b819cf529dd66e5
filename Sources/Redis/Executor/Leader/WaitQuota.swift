import KVRedisCommands

/// Bounds the memory of a `WaitList`. Clients with read-only tokens have a separate quota, so that they cannot use up
/// the quota of other clients.
struct WaitQuota {
    /// The memory that is reserved for one blocked command.
    struct Charge {
        fileprivate let bytes: Int
        fileprivate let isReadOnly: Bool

        /// Whether the command is too small to be charged, and so is never rejected. The limit on connections bounds
        /// the number of such commands.
        var isExempt: Bool { bytes == 0 }
    }

    private static let maximumExemptBytes: Int = 4 << 10
    /// The memory of an entry in a key's wait queue, without the key itself.
    private static let bytesPerTarget: Int = 192

    /// The reserved bytes of clients with read-only tokens (key `true`) and of all other clients (`false`).
    private var usedBytesByReadOnly: [Bool: Int] = [:]

    mutating func reserve(_ targets: [WaitList.Target], isReadOnly: Bool) throws(CommandAbort) -> Charge {
        let bytes: Int = targets.reduce(0) { $0 + $1.key.count + ($1.group?.count ?? 0) + Self.bytesPerTarget }
        guard bytes > Self.maximumExemptBytes else { return Charge(bytes: 0, isReadOnly: isReadOnly) }
        let limit: Int = isReadOnly ? 32 << 20 : 96 << 20
        guard usedBytesByReadOnly[isReadOnly, default: 0] + bytes <= limit else {
            throw CommandAbort(
                CommandError(
                    "the keys that all blocked clients wait for would exceed the database's limit of \(limit) bytes; nothing was changed. Retry later, or make the clients wait for fewer keys"
                ))
        }
        usedBytesByReadOnly[isReadOnly, default: 0] += bytes
        return Charge(bytes: bytes, isReadOnly: isReadOnly)
    }

    mutating func release(_ charge: Charge) { usedBytesByReadOnly[charge.isReadOnly, default: 0] -= charge.bytes }
}
