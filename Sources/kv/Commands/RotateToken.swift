import ArgumentParser
import KVDocuments
import KVProtocols
import KVSecurity

/// `kv security rotate`
struct RotateToken: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate", abstract: "Replace a token with one of the same permissions and prefix, and print it.",
        discussion: "The old token is revoked once the new one is printed, unless you add --overlap.")

    // There is no --config: a machine's files may have an outdated scope, and miss the token that is valid now.
    @OptionGroup var target: TargetOptions
    @Argument(help: "The token's name.") var name: String

    @Flag(help: "Keep the old token valid until you revoke it with the printed command.")
    var overlap = false

    func run() async throws {
        let store = try ClusterTokens(target)
        let tokens: [TokensDocument.Token] = try await store.tokens(named: name)
        guard let old = tokens.first, let rights = Grant.Rights(rawValue: old.rights) else {
            throw CommandFailure(.error, "there is no token '\(name)'; run `kv security list` to see the names")
        }
        guard tokens.allSatisfy({ $0.scope == old.scope }) else {
            throw CommandFailure(
                .error,
                "the tokens named \(name) have different scopes; first revoke the wrong ones with `kv security remove --id`"
            )
        }
        let prefix: String? = old.prefix.isEmpty ? nil : old.prefix
        let reminder: String = name == "admin" ? ". Save it in admin.token, which this command does not change" : ""
        try await store.add(name, rights: rights, prefix: prefix, revoking: overlap ? [] : tokens)
        guard overlap else {
            return Output.note("revoked \(counted(tokens.count, "old token")); the new one has \(old.scope)\(reminder)")
        }
        let others: String = tokens.count == 1 ? "one" : "ones"
        Output.note("the new token has \(old.scope)\(reminder). Once all clients use it, revoke the old \(others):")
        for id in tokens.compactMap(\.id) {
            Output.note("  " + target.addingURL("kv security remove \(name) --id \(id)"))
        }
    }
}

extension TokensDocument.Token {
    var isForMetrics: Bool { rights == Grant.Rights.metrics.rawValue }

    var scope: String {
        if isForMetrics { return "metrics permission" }
        return "\(rights) permission for "
            + (prefix.isEmpty ? "all keys" : "the prefix \(ImportReport.quoted(Array(prefix.utf8)))")
    }

    /// Whether this is the token in `KV_TOKEN`.
    var isInUse: Bool {
        guard let id, let token = ClientSecurity.environmentToken else { return false }
        return SHA256.hexDigest(Array(token.utf8)).hasPrefix(id)
    }
}
