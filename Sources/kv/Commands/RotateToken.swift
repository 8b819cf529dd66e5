import ArgumentParser
import KVDocuments
import KVSecurity

/// `kv security rotate`
struct RotateToken: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate", abstract: "Replace a token with one of the same permissions and prefix, and print it.",
        discussion: "The old token is revoked immediately, unless you add --overlap.")

    // There is no --config: a machine's files may have an outdated scope, and miss the token that is valid now.
    @OptionGroup var target: TargetOptions
    @Argument(help: "The token's name.") var name: String

    @Flag(help: "Keep the old token valid until you revoke it with the printed command.")
    var overlap = false

    func run() async throws {
        let store = ClusterTokens(target)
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
        guard overlap else {
            try await store.add(name, rights: rights, prefix: prefix)
            return Output.note("revoked \(counted(tokens.count, "old token")); the new one has \(old.scope)\(reminder)")
        }
        try await store.addAlongside(name, rights: rights, prefix: prefix)
        let others: String = tokens.count == 1 ? "one" : "ones"
        Output.note("the new token has \(old.scope)\(reminder). Once all clients use it, revoke the old \(others):")
        for id in tokens.compactMap(\.id) {
            Output.note("  " + target.addingURL("kv security remove \(name) --id \(id)"))
        }
    }
}

extension TokensDocument.Token {
    var scope: String { Self.scope(rights: rights, prefix: prefix) }

    static func scope(rights: String, prefix: String) -> String {
        "\(rights) permission for "
            + (prefix.isEmpty ? "all keys" : "the prefix \(ImportReport.quoted(Array(prefix.utf8)))")
    }
}
