import KVProtocols

/// A script that was only sent with EVAL expires once it is no longer used, because applications that generate scripts
/// would otherwise fill the disk.
extension Keyspace {
    /// How long a script is kept after its last use, in milliseconds.
    private static let scriptRetention: UInt64 = 24 * 3_600_000
    /// The TTL of a script's record. It is an hour longer than `scriptRetention`, so that the record is rewritten at
    /// most once an hour.
    private static let scriptLifetime = scriptRetention + 3_600_000

    /// Returns the text of a script. The executor renews the script's TTL later, because the command may be unable to
    /// write.
    func useScript(at key: Key) throws -> Bytes? {
        guard let stored = try records.get(key) else { return nil }
        if needsRenewal(stored) { scriptsToRenew.insert(key) }
        return stored.bytes
    }

    func storeExpiringScript(_ text: Bytes, at key: Key) throws {
        try records.put(key, RecordSet.Value(text, expiresAt: records.now + Self.scriptLifetime))
    }

    /// Extends a script's TTL if that is due. Does nothing if the script is gone or has become permanent.
    package func renewScript(at key: Key) throws {
        guard let stored = try records.get(key), needsRenewal(stored) else { return }
        try storeExpiringScript(stored.bytes, at: key)
    }

    private func needsRenewal(_ script: RecordSet.Value) -> Bool {
        !script.isLive(at: records.now + Self.scriptRetention)
    }
}
