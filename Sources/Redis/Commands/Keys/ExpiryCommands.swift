/// Commands that read and change a key's expiry, which is stored as the expiry of the key's record.
enum ExpiryCommands {
    static let all = [
        Command("expire", -3, .write, keys: .one) { try expire($0, in: .seconds, $1) },
        Command("pexpire", -3, .write, keys: .one) { try expire($0, in: .milliseconds, $1) },
        Command("expireat", -3, .write, keys: .one) { try expire($0, in: .unixSeconds, $1) },
        Command("pexpireat", -3, .write, keys: .one) { try expire($0, in: .unixMilliseconds, $1) },
        Command("ttl", 2, keys: .one) { try replyWithExpiry($0[1], in: .seconds, $1) },
        Command("pttl", 2, keys: .one) { try replyWithExpiry($0[1], in: .milliseconds, $1) },
        Command("expiretime", 2, keys: .one) { try replyWithExpiry($0[1], in: .unixSeconds, $1) },
        Command("pexpiretime", 2, keys: .one) { try replyWithExpiry($0[1], in: .unixMilliseconds, $1) },
        Command("persist", 2, .write, keys: .one, persist),
    ]

    /// The NX, XX, GT and LT options of EXPIRE and its variants.
    private struct Conditions {
        private var (onlyIfNoExpiry, onlyIfHasExpiry, onlyIfLater, onlyIfEarlier) = (false, false, false, false)

        init(_ options: ArraySlice<Bytes>) throws {
            for option in options {
                switch option.keyword {
                case "nx": onlyIfNoExpiry = true
                case "xx": onlyIfHasExpiry = true
                case "gt": onlyIfLater = true
                case "lt": onlyIfEarlier = true
                default: throw CommandError("Unsupported option \(option.excerpt)")
                }
            }
            if onlyIfNoExpiry, onlyIfHasExpiry || onlyIfLater || onlyIfEarlier {
                throw CommandError("NX and XX, GT or LT options at the same time are not compatible")
            }
            if onlyIfLater, onlyIfEarlier {
                throw CommandError("GT and LT options at the same time are not compatible")
            }
        }

        func allowChange(from current: UInt64, to new: UInt64) -> Bool {
            guard current != 0 else { return !onlyIfHasExpiry && !onlyIfLater }
            return !onlyIfNoExpiry && (!onlyIfLater || new > current) && (!onlyIfEarlier || new < current)
        }
    }

    private static func expire(_ arguments: [Bytes], in form: ExpiryForm, _ context: CommandContext) throws -> Reply {
        let conditions = try Conditions(arguments[3...])
        let deadline = try form.deadline(arguments[2].integer(), of: arguments, now: context.now)
        guard var entry = try context.get(arguments[1]), conditions.allowChange(from: entry.expiresAt, to: deadline)
        else { return .integer(0) }
        entry.expiresAt = deadline
        try context.put(arguments[1], entry)
        context.notify(.generic, deadline > context.now ? "expire" : "del", arguments[1])
        return .integer(1)
    }

    private static func replyWithExpiry(_ key: Bytes, in form: ExpiryForm, _ context: CommandContext) throws -> Reply {
        guard let deadline = try context.expiry(of: key) else { return .integer(-2) }
        return .integer(deadline == 0 ? -1 : form.time(fromDeadline: deadline, now: context.now))
    }

    private static func persist(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        guard var entry = try context.get(arguments[1]), entry.expiresAt != 0 else { return .integer(0) }
        entry.expiresAt = 0
        try context.put(arguments[1], entry)
        context.notify(.generic, "persist", arguments[1])
        return .integer(1)
    }
}

extension CommandContext {
    /// The key's expiry time: `nil` if the key is absent, and 0 if it never expires. Also works for a corrupt value.
    func expiry(of key: Bytes) throws -> UInt64? {
        try keyspace.records.get(keyspace.storedKey(key, in: database))?.expiresAt
    }
}
