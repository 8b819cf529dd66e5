#if Redis
import KVRedisCommands
import KVSystem

/// Copies keys between the selected databases of two connections.
///
/// A collection is built under a temporary name and then renamed, so that clients never see a partial collection. After
/// an unknown outcome, the key is compared again and gets a new temporary name; no write is blindly resent.
struct RedisKeyCopier: Sendable {
    /// What happened to a key. `conflicting`: the target has another value, and the import does not overwrite.
    enum Result: Sendable {
        case written, alreadyPresent, conflicting, expired
        case failed(String)
    }

    /// A key on the source server, with its metadata and a reader for its value.
    private struct SourceKey {
        let key: Bytes
        let type: ValueType
        /// The expiry time, in milliseconds since 1970 on the target's clock.
        let expiresAt: Int64?
        let length: Int64
        let reader: RedisValueReader
        /// The copier for the key's consumer groups. Set only for a stream.
        var groupCopier: RedisGroupCopier?
    }

    /// Thrown when another client has changed the key on the source or the target.
    private struct ConcurrentChange: Error {
        /// Whether the value is a list that is short enough to read with one command without stalling the source. If
        /// so, the next attempt reads it that way.
        var isShortList: Bool = false
    }

    private static let maximumAttempts = 5
    private static let maximumShortListCount: Int = 200_000
    private static let maximumShortListBytes: Int = 16 << 20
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
    /// How far the target's clock is ahead of this machine's boot clock, in milliseconds.
    let clockOffset: Int64

    private var targetNow: Int64 { Int64(clamping: Clocks.bootMicroseconds() / 1_000) + clockOffset }

    static func temporaryKey() -> Bytes { Bytes("kv-import:\(String(UInt128.random(in: 0 ... .max), radix: 36))") }

    /// Copies one key, and retries if another client changes it or the outcome of a write is unknown.
    /// - Throws: `RedisValueReader.OverBudget` if `budget` is `.small` and the value exceeds it. Any other error stops
    ///   the import.
    func copy(_ key: Bytes, budget: RedisValueReader.Budget) async throws -> Result {
        guard key.count <= CommandLimits.maximumKeyBytes else {
            return .failed("the key exceeds the limit of \(CommandLimits.maximumKeyBytes) bytes")
        }
        var readsWholeList: Bool = false
        for attempt in 1...Self.maximumAttempts {
            do {
                return try await copyOnce(key, budget: budget, readsWholeList: readsWholeList)
            } catch let changed as ConcurrentChange {
                readsWholeList = changed.isShortList
            } catch is RedisConnection.OutcomeUnknown where attempt < Self.maximumAttempts {
                continue
            } catch let rejection as RedisConnection.Rejection {
                guard rejection.message.hasPrefix("WRONGTYPE") else {
                    return .failed(rejection.message)
                }
            }
        }
        return .failed("another client keeps changing it")
    }

    private func copyOnce(_ key: Bytes, budget: RedisValueReader.Budget, readsWholeList: Bool) async throws -> Result {
        let replies = try await source.call([RedisCommand("TYPE", key), RedisCommand("PTTL", key)])
        let (typeName, ttl) = (try replies[0].bytes(), try replies[1].integer())
        guard typeName != Bytes("none"), ttl != -2 else { return .expired }
        guard let type = ValueType.allCases.first(where: { $0.name == typeName.text }) else {
            return .failed("the type \(typeName.excerpt) is not supported")
        }
        let (sum, overflows) = targetNow.addingReportingOverflow(ttl)
        var reader = RedisValueReader(source, key: key, type: type, budget: budget, valueLimit: valueLimit)
        let length: Int64 =
            if readsWholeList, type == .list, try await reader.readWholeList() {
                Int64(reader.elementsRead)
            } else {
                type == .string ? 1 : try await source.call(type.lengthCommand(of: key)).integer()
            }
        var sourceKey = SourceKey(
            key: key, type: type, expiresAt: ttl < 0 ? nil : overflows ? .max : sum, length: length, reader: reader)
        if type == .stream {
            let groupCopier: RedisGroupCopier = RedisGroupCopier(source: source, target: target, key: key)
            guard try await groupCopier.canReadGroups() else {
                guard try await source.call(RedisCommand("TYPE", key)).bytes() == typeName else {
                    throw ConcurrentChange()
                }
                return .failed(
                    "its consumer groups cannot be read, because the source rejects XINFO; allow that command")
            }
            sourceKey.groupCopier = groupCopier
        }
        return try await copy(sourceKey, budget: budget)
    }

    private func copy(_ sourceKey: SourceKey, budget: RedisValueReader.Budget) async throws -> Result {
        let replies = try await target.call([
            RedisCommand("TYPE", sourceKey.key), RedisCommand("PEXPIRETIME", sourceKey.key),
        ])
        let (type, expiresAt) = (try replies[0].bytes().text, try replies[1].integer())
        if type != "none" {
            let expiryDifference = Int128(max(0, expiresAt)) - Int128(sourceKey.expiresAt ?? 0)
            if type == sourceKey.type.name,
                !overwrites || expiryDifference.magnitude <= Self.expiryToleranceMilliseconds,
                try await matchesTarget(sourceKey, budget: budget)
            {
                return .alreadyPresent
            }
            guard overwrites else { return .conflicting }
        }
        guard isDryRun else {
            return sourceKey.type == .string ? try await writeString(sourceKey) : try await writeCollection(sourceKey)
        }
        var reader = sourceKey.reader
        // A dry run still reads the value, because reading checks the size limits.
        while try await reader.next() != nil {}
        return .written
    }

    private func matchesTarget(_ sourceKey: SourceKey, budget: RedisValueReader.Budget) async throws -> Bool {
        guard try await target.call(sourceKey.type.lengthCommand(of: sourceKey.key)).integer() == sourceKey.length
        else {
            return false
        }
        var reader = sourceKey.reader
        while let chunk = try await reader.next() {
            guard
                try chunk.matches(
                    await target.call(chunk.lookupCommand(in: sourceKey.key), replyBudget: 2 * budget.rawValue))
            else {
                return false
            }
        }
        return try await sourceKey.groupCopier?.matchesTarget() ?? true
    }

    private func hasExpired(_ sourceKey: SourceKey) -> Bool { sourceKey.expiresAt.map { $0 <= targetNow } ?? false }

    private func writeString(_ sourceKey: SourceKey) async throws -> Result {
        var reader = sourceKey.reader
        guard var command = try await reader.next()?.insertCommands(to: sourceKey.key).first else {
            throw ConcurrentChange()
        }
        if hasExpired(sourceKey) { return .expired }
        if !overwrites { command.append(Bytes("NX")) }
        if let time = sourceKey.expiresAt { command += [Bytes("PXAT"), Bytes(decimal: time)] }
        let reply = try await target.call(command)
        try reply.requireSuccess()
        guard reply == .ok else { throw ConcurrentChange() }
        return .written
    }

    private func writeCollection(_ sourceKey: SourceKey) async throws -> Result {
        let temporary = Self.temporaryKey()
        do {
            try await fillTemporaryKey(temporary, from: sourceKey)
            try await sourceKey.groupCopier?.copy(to: temporary, length: sourceKey.length)
            return try await renameIntoPlace(temporary, as: sourceKey)
        } catch  where !(error is TransferError) {
            try await target.call(RedisCommand("DEL", temporary)).requireSuccess()
            throw error
        }
    }

    private func fillTemporaryKey(_ temporary: Bytes, from sourceKey: SourceKey) async throws {
        var reader = sourceKey.reader
        var length: Int64 = 0
        while let chunk = try await reader.next() {
            let replies = try await target.transaction(
                chunk.insertCommands(to: temporary) + [
                    RedisCommand("EXPIRE", temporary, Self.temporaryKeyTTLSeconds),
                    sourceKey.type.lengthCommand(of: temporary),
                ])
            for reply in replies { try reply.requireSuccess() }
            length = try replies[replies.count - 1].integer()
        }
        // The lengths differ if the source changed, or if the temporary key expired or was deleted.
        guard length == sourceKey.length, try await reader.stillMatchesSource() else {
            throw ConcurrentChange(
                isShortList: sourceKey.type == .list && reader.elementsRead <= Self.maximumShortListCount
                    && reader.bytesRead <= Self.maximumShortListBytes)
        }
    }

    private func renameIntoPlace(_ temporary: Bytes, as sourceKey: SourceKey) async throws -> Result {
        guard sourceKey.length > 0 || sourceKey.groupCopier != nil else { throw ConcurrentChange() }
        let replies = try await target.transaction([
            sourceKey.expiresAt.map { RedisCommand("PEXPIREAT", temporary, Bytes(decimal: $0)) }
                ?? RedisCommand("PERSIST", temporary),
            RedisCommand(overwrites ? "RENAME" : "RENAMENX", temporary, sourceKey.key), RedisCommand("DEL", temporary),
        ])
        // `PEXPIREAT` deletes a key whose expiry time has passed, in which case the rename does not find it.
        if replies[0] == .integer(1), replies[1] == CommandError.noSuchKey.reply { return .expired }
        for reply in replies { try reply.requireSuccess() }
        guard replies[1] != .integer(0) else { throw ConcurrentChange() }
        return .written
    }
}
#endif
