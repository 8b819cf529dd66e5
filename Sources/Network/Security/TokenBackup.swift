package import KVProtocols

extension TokenLedger {
    /// Why this is not a valid backup of tokens; `nil` if it is. A token file has the same rules.
    package var backupProblem: String? {
        func isHexadecimal(_ text: String, count: Int) -> Bool {
            text.utf8.count == count && text.utf8.allSatisfy("0123456789abcdef".utf8.contains)
        }
        for token in tokens {
            guard AccessToken.isValidName(token.name) else {
                return "a token's name must have \(AccessToken.nameRequirements)"
            }
            guard isHexadecimal(token.sha256, count: 2 * SHA256.byteCount) else {
                return "sha256 of \"\(token.name)\" is not 64 lowercase hexadecimal digits"
            }
            guard let rights = Grant.Rights(rawValue: token.rights), rights != .metrics else {
                return "rights of \"\(token.name)\" must be read, write or admin"
            }
            guard rights != .admin || token.prefix.isEmpty else {
                return "\"\(token.name)\" is an admin token, which cannot be restricted to a prefix"
            }
        }
        guard revoked.allSatisfy({ isHexadecimal($0, count: 16) }) else {
            return "each revocation must be 16 lowercase hexadecimal digits"
        }
        return nil
    }
}

extension TokenFile {
    /// The file's tokens and revocations.
    package var ledger: TokenLedger { TokenLedger(tokens: entries.map(\.token), revoked: revoked) }

    /// Adds a backup's tokens and revocations, and removes the entries that are revoked.
    /// - Parameter existing: the tokens and revocations that this file and this machine's processes already have.
    /// - Returns: the names of the backup's unrevoked tokens that were skipped because the file already has a different
    ///   token with the same name.
    package mutating func restore(_ backup: TokenLedger, existing: TokenLedger) -> [String] {
        let (merged, backupHashes) = (existing.merging(backup), Set(backup.tokens.map(\.sha256)))
        let revokedFingerprints = Set(merged.revoked)
        revoked = merged.revoked
        entries.removeAll { revokedFingerprints.contains($0.token.fingerprint) }
        var skipped: [String] = []
        for token in merged.tokens where backupHashes.contains(token.sha256) {
            let others = entries.filter { $0.token.sha256 != token.sha256 }
            guard let entry = Entry(token), !others.contains(where: { $0.name == token.name }) else {
                skipped.append(token.name)
                continue
            }
            entries = others + [entry]
        }
        return skipped
    }
}
