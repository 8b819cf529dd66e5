import ArgumentParser
import KVDocuments
import KVSecurity

/// `kv security rotate`
struct RotateToken: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate", abstract: "Replace a token with one of the same permissions and prefix, and print it.",
        discussion: "The old token is revoked immediately, unless you add --overlap.")

    @OptionGroup var options: TokenOptions
    @Argument(help: "The token's name.") var name: String

    @Flag(help: "Keep the old token valid until you revoke it with the printed command. Needs --url or KV_URL.")
    var overlap = false

    func run() async throws {
        let store: any TokenStore = try options.store()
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
        guard let cluster = store as? ClusterTokens else {
            throw CommandFailure(.error, "--overlap needs --url, because tokens.json holds one token for each name")
        }
        try await cluster.addAlongside(name, rights: rights, prefix: prefix)
        Output.note("the new token has \(old.scope)\(reminder). Once all clients use it, revoke the old one:")
        for id in tokens.compactMap(\.id) {
            Output.note("  " + options.target.addingURL("kv security remove \(name) --id \(id)"))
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
