import KVClient
import KVDocuments
import KVProtocols
package import KVSnapshot

/// One key's state before and after a command. `nil` stands for an absent key.
package struct UndoChange: Hashable, Sendable {
    struct Value: Hashable, Sendable {
        let bytes: [UInt8]
        /// In milliseconds since 1970; 0 if the value does not expire.
        let expiresAt: UInt64
    }

    enum Status { case restorable, alreadyRestored, changedSince }

    /// The bytes that each key counts towards the size limit, in addition to its name and value.
    static let overheadBytes = 256
    /// The tolerance for an expiry that was estimated with this machine's clock.
    private static let clockToleranceMilliseconds: UInt64 = 60_000

    let key: Key
    var before: Value?
    var after: UndoHead.Written?

    var size: Int { key.bytes.count + (before?.bytes.count ?? 0) + Self.overheadBytes }

    /// Whether the old record is valid only together with other records of a Redis database.
    var isPartOfRedisStructure: Bool {
        guard let before, let record = RedisRecord(ImportEntry(key: key, value: before.bytes)) else { return false }
        return record.isCertainlyRedis && record.role != .value
    }

    /// The state that the key would be in without the command.
    func restoredValue(now: UInt64) -> Value? { before.flatMap { $0.expiresAt == 0 || $0.expiresAt > now ? $0 : nil } }

    func status(given current: Value?, now: UInt64) -> Status {
        if current == before || current == restoredValue(now: now) { return .alreadyRestored }
        return isResult(current, now: now) ? .restorable : .changedSince
    }

    /// Whether the key is as the command left it. That includes a value that has expired, as after a mistaken TTL.
    func isResult(_ current: Value?, now: UInt64) -> Bool {
        guard let after else { return current == nil }
        guard let current else { return after.expiresAt != 0 && after.expiresAt <= now }
        let sha256: String = SHA256.hexDigest(current.bytes)
        if sha256 == after.earlierSHA256 { return true }
        let difference: UInt64 = max(after.expiresAt, current.expiresAt) - min(after.expiresAt, current.expiresAt)
        return difference <= (after.isEstimate == true ? Self.clockToleranceMilliseconds : 0)
            && sha256 == after.sha256
    }
}

extension UndoChange.Value {
    init(_ entry: Entry) { self.init(bytes: entry.value, expiresAt: entry.expiresAt ?? 0) }
}

extension UndoHead.Written {
    /// - Parameter isExact: `false` if the server calculates the expiry from a TTL.
    package init(_ value: [UInt8], expiresAt: UInt64, isExact: Bool) {
        self.init(
            sha256: SHA256.hexDigest(value), expiresAt: expiresAt, isEstimate: isExact || expiresAt == 0 ? nil : true)
    }
}

extension EntryDocument {
    func entry() throws(TransferError) -> Entry {
        guard let version = KVProtocols.Version(version), let bytes else {
            throw TransferError(.error, "cannot parse the response; check that the server version is compatible")
        }
        return Entry(key: key, value: bytes, version: version, expiresAt: expiresAt)
    }
}
