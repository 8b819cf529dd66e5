#if Redis
import KVRedisCommands
import KVSystem

/// Copies keys between the selected databases of two connections.
///
/// A collection is built under a temporary name and then renamed, so that clients never see a partial collection. After
/// an unknown outcome, the key is compared again and gets a new temporary name; no write is blindly resent.
struct RedisKeyCopier: Sendable {
    struct Result: Sendable {
        enum Status: Sendable {
            case written, present, different, expired, omitted
            case failed(String)
        }

        var status: Status
        var warning: String?
    }

    /// A key on the source server, with its metadata and a reader for its value.
    private struct Original {
        let key: Bytes
        let type: ValueType
        /// The expiry time, in milliseconds since 1970 on the target's clock.
        let expiresAt: Int64?
        let length: Int64
        let reader: RedisValueReader
        /// The copier for the key's consumer groups. Set only for a stream, and only if both servers support copying
        /// groups.
        var groups: RedisGroupCopier?
    }

    /// Thrown when another client has changed the key on the source or the target.
    private struct Changed: Error {
        /// Whether the value is a list that is short enough for the next attempt to read with one command, without
        /// stalling the source.
        var isShortList: Bool = false
    }

    private static let attempts = 5
    private static let shortListElements: Int = 200_000
    private static let shortListBytes: Int = 16 << 20
    /// The TTL of temporary keys, so that an interrupted import does not leave them behind.
    static let temporaryKeyTTLSeconds = Bytes("3600")
    /// The largest difference at which two expiry times count as equal. Latency shifts the times slightly.
    private static let expiryToleranceMilliseconds: UInt64 = 1_000

    let source: RedisConnection
    let target: RedisConnection
    let overwrites: Bool
    let isDryRun: Bool
    /// The size of the largest string or element that the target accepts, in bytes.
    let valueLimit: Int
    /// How far the target's clock is ahead of this machine's, in milliseconds.
    let clockOffset: Int64

    private var now: Int64 { Int64(clamping: Clocks.wallMilliseconds()) + clockOffset }

    static func temporaryKey() -> Bytes { Bytes("kv-import:\(String(UInt128.random(in: 0 ... .max), radix: 36))") }

    /// Copies one key, and retries if another client changes it or the outcome of a write is unknown.
    /// - Throws: `RedisValueReader.OverBudget` if `budget` is `.small` and the value exceeds it. Any other error stops
    ///   the import.
    func copy(_ key: Bytes, budget: RedisValueReader.Budget) async throws -> Result {
        guard key.count <= CommandLimits.keyBytes else {
            return Result(status: .failed("the key exceeds the limit of \(CommandLimits.keyBytes) bytes"))
        }
        var readsWholeList: Bool = false
        for attempt in 1...Self.attempts {
            do {
                return try await copyOnce(key, budget: budget, readsWholeList: readsWholeList)
            } catch let changed as Changed {
                readsWholeList = changed.isShortList
            } catch is RedisConnection.OutcomeUnknown where attempt < Self.attempts {
                continue
            } catch let rejection as RedisConnection.Rejection {
                guard rejection.message.hasPrefix("WRONGTYPE") else {
                    return Result(status: .failed(rejection.message))
                }
            }
        }
        return Result(status: .failed("another client keeps changing it"))
    }

    private func copyOnce(_ key: Bytes, budget: RedisValueReader.Budget, readsWholeList: Bool) async throws -> Result {
        let replies = try await source.call([RedisCommand("TYPE", key), RedisCommand("PTTL", key)])
        let (name, ttl) = (try replies[0].bytes(), try replies[1].integer())
        guard name != Bytes("none"), ttl != -2 else { return Result(status: .expired) }
        guard let type = ValueType.allCases.first(where: { $0.name == name.text }) else {
            return Result(status: .failed("the type \(name.excerpt) is not supported"))
        }
        let (sum, overflows) = now.addingReportingOverflow(ttl)
        var reader = RedisValueReader(source, key: key, type: type, budget: budget, valueLimit: valueLimit)
        let length: Int64 =
            if readsWholeList, type == .list, try await reader.readWholeList() {
                Int64(reader.offset)
            } else {
                type == .string ? 1 : try await source.call(type.length(of: key)).integer()
            }
        var original = Original(
            key: key, type: type, expiresAt: ttl < 0 ? nil : overflows ? .max : sum, length: length, reader: reader)
        var warning: String?
        if type == .stream {
            let groups: RedisGroupCopier = RedisGroupCopier(source: source, target: target, key: key)
            if let unsupportedReason = try await groups.unsupportedReason() {
                guard original.length > 0 else {
                    return Result(
                        status: .omitted, warning: "an empty stream is not imported: \(unsupportedReason.cause)")
                }
                if unsupportedReason.mayHaveGroups {
                    warning = "consumer groups are not imported: \(unsupportedReason.cause)"
                }
            } else {
                original.groups = groups
            }
        }
        return Result(status: try await copy(original, budget: budget), warning: warning)
    }

    private func copy(_ original: Original, budget: RedisValueReader.Budget) async throws -> Result.Status {
        let replies = try await target.call([
            RedisCommand("TYPE", original.key), RedisCommand("PEXPIRETIME", original.key),
        ])
        let (type, expiresAt) = (try replies[0].bytes().text, try replies[1].integer())
        if type != "none" {
            let shift = Int128(max(0, expiresAt)) - Int128(original.expiresAt ?? 0)
            if type == original.type.name, !overwrites || shift.magnitude <= Self.expiryToleranceMilliseconds,
                try await isPresent(original, budget: budget)
            {
                return .present
            }
            guard overwrites else { return .different }
        }
        guard isDryRun else {
            return original.type == .string ? try await writeString(original) : try await writeCollection(original)
        }
        var reader = original.reader
        // A dry run still reads the value, because reading checks the size limits.
        while try await reader.next() != nil {}
        return .written
    }

    private func isPresent(_ original: Original, budget: RedisValueReader.Budget) async throws -> Bool {
        guard try await target.call(original.type.length(of: original.key)).integer() == original.length else {
            return false
        }
        var reader = original.reader
        while let chunk = try await reader.next() {
            guard try chunk.match(await target.call(chunk.lookup(in: original.key), budget: 2 * budget.rawValue)) else {
                return false
            }
        }
        return try await original.groups?.isPresent() ?? true
    }

    private func hasExpired(_ original: Original) -> Bool { original.expiresAt.map { $0 <= now } ?? false }

    private func writeString(_ original: Original) async throws -> Result.Status {
        var reader = original.reader
        guard var command = try await reader.next()?.additions(to: original.key).first else { throw Changed() }
        if hasExpired(original) { return .expired }
        if !overwrites { command.append(Bytes("NX")) }
        if let time = original.expiresAt { command += [Bytes("PXAT"), Bytes(decimal: time)] }
        let reply = try await target.call(command)
        try reply.requireSuccess()
        guard reply == .ok else { throw Changed() }
        return .written
    }

    private func writeCollection(_ original: Original) async throws -> Result.Status {
        let temporary = Self.temporaryKey()
        do {
            try await fill(temporary, from: original)
            try await original.groups?.copy(to: temporary, length: original.length)
            return try await publish(temporary, as: original)
        } catch  where !(error is CommandFailure) {
            try await target.call(RedisCommand("DEL", temporary)).requireSuccess()
            throw error
        }
    }

    private func fill(_ temporary: Bytes, from original: Original) async throws {
        var reader = original.reader
        var length: Int64 = 0
        while let chunk = try await reader.next() {
            let replies = try await target.transaction(
                chunk.additions(to: temporary) + [
                    RedisCommand("EXPIRE", temporary, Self.temporaryKeyTTLSeconds), original.type.length(of: temporary),
                ])
            for reply in replies { try reply.requireSuccess() }
            length = try replies[replies.count - 1].integer()
        }
        // The lengths differ if the source changed, or if the temporary key expired or was deleted.
        guard length == original.length, try await reader.stillMatchesSource() else {
            throw Changed(
                isShortList: original.type == .list && reader.offset <= Self.shortListElements
                    && reader.size <= Self.shortListBytes)
        }
    }

    private func publish(_ temporary: Bytes, as original: Original) async throws -> Result.Status {
        guard original.length > 0 || original.groups != nil else { throw Changed() }
        let replies = try await target.transaction([
            original.expiresAt.map { RedisCommand("PEXPIREAT", temporary, Bytes(decimal: $0)) }
                ?? RedisCommand("PERSIST", temporary),
            RedisCommand(overwrites ? "RENAME" : "RENAMENX", temporary, original.key), RedisCommand("DEL", temporary),
        ])
        // `PEXPIREAT` deletes a key whose expiry time has passed, in which case the rename does not find it.
        if replies[0] == .integer(1), replies[1] == CommandError.noSuchKey.reply { return .expired }
        for reply in replies { try reply.requireSuccess() }
        guard replies[1] != .integer(0) else { throw Changed() }
        return .written
    }
}
#endif
