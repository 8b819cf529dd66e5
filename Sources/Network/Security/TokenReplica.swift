internal import FoundationEssentials
import Glibc
package import KVProtocols

/// One process's replica of the cluster's tokens, the `TokenLedger`. It also converts edits of the local token file
/// into changes to that ledger.
package struct TokenReplica: Hashable, Sendable, Codable {
    package private(set) var ledger = TokenLedger()
    /// The tokens that the token file had at the last import. Each maps to the earliest modification time
    /// (`TokenFile.modifiedAt`) of an imported file that contained the token.
    private var imported: [TokenLedger.Token: UInt64] = [:]

    package static func path(inDataDirectory directory: String) -> String { "\(directory)/.kv/cluster-tokens.json" }

    /// - Returns: `nil` if the file does not exist.
    package static func read(_ path: String) throws(SecurityError) -> TokenReplica? {
        guard access(path, F_OK) == 0 || errno != ENOENT else { return nil }
        try SecretFile.requireReadable(path)
        do {
            return try JSONDecoder().decode(TokenReplica.self, from: Data(contentsOf: URL(fileURLWithPath: path)))
        } catch {
            throw SecurityError(
                path: path, "is corrupt; delete it, and the process fetches the tokens from the cluster when it starts")
        }
    }

    /// Writes the replica to a file, which is durable on return.
    package func write(to path: String) throws { try SecretFile.write(JSONEncoder().encode(self), to: path) }

    mutating func merge(_ other: TokenLedger) { ledger = ledger.merging(other) }

    /// Adds the file's tokens, and applies the deletions and edits made since the last import.
    package mutating func importFile(_ file: TokenFile) {
        let current = file.entries.map(\.token)
        var (tokens, revoked) = (current, file.revoked)
        var nowImported: [TokenLedger.Token: UInt64] = [:]
        for token in current { nowImported[token] = min(imported[token] ?? UInt64.max, file.modifiedAt ?? 0) }
        let fileModifiedAt = file.modifiedAt ?? UInt64.max
        // Find the tokens that were deleted or edited. Skip a token if the file predates it: an older copy of the file
        // lacks newer tokens, although no operator deleted them.
        for (old, earliestFileTime) in imported where nowImported[old] == nil && fileModifiedAt >= earliestFileTime {
            guard var edited = current.first(where: { $0.sha256 == old.sha256 }) else {
                revoked.append(old.fingerprint)
                continue
            }
            edited.revision = (ledger.tokens.first { $0.sha256 == old.sha256 }?.revision ?? 0) &+ 1
            tokens.append(edited)
        }
        merge(TokenLedger(tokens: tokens, revoked: revoked))
        imported = nowImported
    }
}

extension TokenFile.Entry {
    package var token: TokenLedger.Token {
        TokenLedger.Token(name: name, sha256: sha256, rights: rights.rawValue, prefix: prefix ?? "")
    }

    /// Converts a ledger's token into an entry. Fails if the token has permissions that this release does not know.
    init?(_ token: TokenLedger.Token) {
        guard let rights = Grant.Rights(rawValue: token.rights) else { return nil }
        self.rights = rights
        name = token.name
        sha256 = token.sha256
        prefix = token.prefix
    }
}
