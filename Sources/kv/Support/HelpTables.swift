import KVEssentials

/// Tables that both `kv help all` and the man page show.
enum HelpTables {
    typealias Entries = [(term: String, meaning: String)]

    static let environment: Entries = [
        ("KV_URL", "Comma-separated endpoints, used if --url is not set."),
        ("KV_TOKEN", "The access token, for a cluster with authentication."),
        ("KV_CA", "The path of the cluster's ca.crt, for TLS."),
        ("KV_CONFIG", "The configuration file, used if --config is not set."),
        ("KV_NODE_NAME", "The node that `kv node` runs, used if --name is not set."),
        ("KV_UNDO", "If off, commands at a terminal save nothing for `kv undo`."),
        ("NO_COLOR", "Disables bold and colored output."),
    ]

    static let exitStatus: Entries = [
        ("0", "Success."), ("1", "Error."), ("3", "The key does not exist."), ("4", "A condition failed."),
        ("5", "No quorum. The failed write was not applied, and it is safe to retry."),
        ("6", "The outcome of a write is unknown."),
        ("7", "`kv lock` lost its lock, or `kv session` a key."), ("64", "Usage error."),
    ]

    /// Formats the entries as two aligned columns.
    /// - Parameter minimumWidth: the minimum width of the terms, to align several tables.
    static func text(_ entries: Entries, width minimumWidth: Int = 0) -> String {
        let width = entries.map(\.term.count).reduce(minimumWidth, max) + 2
        return entries.map { "  " + Wording.padded($0.term, to: width) + $0.meaning }.joined(separator: "\n")
    }
}
