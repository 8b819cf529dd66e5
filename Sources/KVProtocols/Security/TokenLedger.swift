/// The access tokens of a cluster, as hashes. Every process keeps a copy.
///
/// Merging is commutative, associative and idempotent, and a revocation is permanent. The copies therefore converge
/// although none is authoritative, and no outdated copy or token file can restore a revoked token.
package struct TokenLedger: Hashable, Sendable, Codable {
    package struct Token: Hashable, Sendable, Codable {
        /// A metrics token is stored as a read token with this prefix, which no key has because keys contain no NUL.
        /// Release 0.6.0 therefore loads such a token, and lets it read no key.
        package static let metricsPrefix = "\0metrics"

        package var name: String
        /// The token's hash in lowercase hexadecimal. It identifies the token, because names can be reused.
        package var sha256: String
        /// `read`, `write` or `admin`.
        package var rights: String
        /// The key prefix to which the token is restricted; empty for all keys.
        package var prefix: String
        /// The number of times that the permissions have been edited.
        package var revision: UInt32 = 0

        package init(name: String, sha256: String, rights: String, prefix: String) {
            self.name = name
            self.sha256 = sha256.lowercased()
            self.rights = rights
            self.prefix = prefix
            // No edit outranks this revision, so an older token file cannot give the token access to keys again.
            if isForMetrics { revision = .max }
        }

        package var isForMetrics: Bool { rights == "read" && prefix == Self.metricsPrefix }

        /// The permission and the prefix as users specify them.
        package var scope: (rights: String, prefix: String) { isForMetrics ? ("metrics", "") : (rights, prefix) }

        /// The first 16 digits of the hash, by which `TokenLedger.revoked` identifies the token.
        package var fingerprint: String { String(sha256.prefix(16)) }

        /// The sort key that resolves conflicting edits: the higher key wins. Within one revision, the narrower
        /// permissions take precedence: first the weaker rights, then the longer prefix. The remaining components only
        /// break ties.
        fileprivate var precedence: (UInt32, Int, Int, String, String, String) {
            (revision, ["admin", "write", "read"].firstIndex(of: rights) ?? 3, prefix.utf8.count, prefix, name, rights)
        }
    }

    /// The maximum `encodedBytes` of the ledger that the controller stores: about 3,000 tokens or 27,000 revocations.
    package static let maximumEncodedBytes = 512 << 10

    /// The valid tokens, sorted by name.
    package let tokens: [Token]
    /// The fingerprints of revoked tokens, sorted.
    package let revoked: [String]
    /// A hash of the content, for comparing ledgers.
    package let digest: String

    package init(tokens: [Token] = [], revoked: [String] = []) {
        let revoked = Set(revoked)
        let valid = tokens.filter { !revoked.contains($0.fingerprint) }.map { ($0.sha256, $0) }
        let newest = Dictionary(valid) { $0.precedence < $1.precedence ? $1 : $0 }
        self.tokens = newest.values.sorted { ($0.name, $0.sha256) < ($1.name, $1.sha256) }
        self.revoked = revoked.sorted()
        let lines = self.tokens.map {
            "\($0.name) \($0.sha256) \($0.rights) \($0.revision) \($0.prefix.utf8.count) \($0.prefix)"
        }
        digest = String(SHA256.hexDigest(Array((lines + self.revoked).joined(separator: "\n").utf8)).prefix(32))
    }

    private enum CodingKeys: String, CodingKey { case tokens, revoked }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        self.init(
            tokens: try container.decode([Token].self, forKey: .tokens),
            revoked: try container.decode([String].self, forKey: .revoked))
    }

    /// An upper bound on the size of the entries as JSON, in bytes. A revocation always reduces the size.
    package var encodedBytes: Int {
        let texts = tokens.flatMap { [$0.name, $0.sha256, $0.rights] } + revoked
        var encodedBytes = 0
        for text in texts { encodedBytes += text.utf8.count + 3 }
        // JSON needs up to six bytes for an escaped character.
        for token in tokens { encodedBytes += 64 + 6 * token.prefix.utf8.count }
        return encodedBytes
    }

    package func merging(_ other: TokenLedger?) -> TokenLedger {
        guard let other, other.digest != digest else { return self }
        return TokenLedger(tokens: tokens + other.tokens, revoked: revoked + other.revoked)
    }

    /// Revokes all tokens with this name.
    package func revoking(_ name: String) -> TokenLedger {
        TokenLedger(tokens: tokens, revoked: revoked + tokens.filter { $0.name == name }.map(\.fingerprint))
    }
}

/// A process's report to the controller about its copy of the `TokenLedger`.
package struct TokenReport: Hashable, Sendable, Codable {
    /// The ledger's `TokenLedger.digest`; `nil` until the process has received a ledger.
    package var digest: String?
    /// Whether the ledger would survive a restart.
    package var saved: Bool
    /// The process's ledger. Present if it has entries that the controller's ledger lacked, and from time to time while
    /// reports fail.
    package var ledger: TokenLedger?

    package init(digest: String?, saved: Bool, ledger: TokenLedger?) {
        self.digest = digest
        self.saved = saved
        self.ledger = ledger
    }
}
