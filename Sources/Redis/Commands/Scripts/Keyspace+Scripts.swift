import KVProtocols

/// The retention of stored scripts. A script that was sent only with EVAL expires once it is no longer used, because
/// applications that generate scripts would otherwise fill the disk.
extension Keyspace {
    /// The minimum time for which a script is kept after its last use, in milliseconds.
    private static let scriptRetention: UInt64 = 24 * 3_600_000
    /// The TTL of a script's record. It is an hour longer than `scriptRetention`, so that the record is rewritten at
    /// most once an hour.
    private static let scriptTTL = scriptRetention + 3_600_000

    /// Returns the text of a script, and adds `key` to `scriptsToRenew` if its TTL needs renewal. The executor renews
    /// the TTL later, because the current command may be unable to write.
    func useScript(at key: Key) throws -> Bytes? {
        guard let stored = try records.get(key) else { return nil }
        if needsRenewal(stored) { scriptsToRenew.insert(key) }
        return stored.bytes
    }

    func storeExpiringScript(_ text: Bytes, at key: Key) throws {
        try records.put(key, RecordSet.Value(text, expiresAt: records.now + Self.scriptTTL))
    }

    /// Extends a script's TTL if less than `scriptRetention` remains. Does nothing if the script no longer exists or
    /// has become permanent.
    package func renewScript(at key: Key) throws {
        guard let stored = try records.get(key), needsRenewal(stored) else { return }
        try storeExpiringScript(stored.bytes, at: key)
    }

    private func needsRenewal(_ script: RecordSet.Value) -> Bool {
        !script.isLive(at: records.now + Self.scriptRetention)
    }
}
