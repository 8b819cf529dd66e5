import ArgumentParser
import FoundationEssentials
import KVConfiguration
import KVDocuments
import KVEssentials
import KVProtocols
import KVSecurity

/// `kv security`
struct Security: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Manage TLS certificates and access tokens.",
        discussion: """
            The files are stored in the directory set by cluster.security_folder. Running processes reload changed \
            tokens and certificates within seconds.

            Tokens are cluster-wide. With --url or KV_URL, the token commands use the admin API. With --config or \
            KV_CONFIG, which take precedence over KV_URL, they edit tokens.json, and a process that reads this file \
            distributes the change.
            """,
        subcommands: [
            Initialize.self, AddToken.self, RotateToken.self, RemoveToken.self, ListTokens.self, SaveTokens.self,
            RestoreTokens.self,
            ReplaceAuthority.self,
        ])

    /// The options that locate the directory with the certificates and tokens.
    struct DirectoryOptions: ParsableArguments {
        @OptionGroup var source: ConfigurationOptions

        func load() throws -> (cluster: ClusterConfiguration, directory: SecurityDirectory) {
            let cluster = try source.load(source.overrides())
            guard let path = cluster.securityDirectory else {
                throw CommandFailure(
                    .error,
                    """
                    the configuration has no security directory; set $.cluster.security_folder, for example to \
                    /etc/kv/security
                    """
                )
            }
            return (cluster, SecurityDirectory(path: URL(fileURLWithPath: path).path))
        }
    }

    struct Initialize: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "init",
            abstract: "Create the CA, process certificates and admin token if they are missing.",
            discussion: "Requires openssl. Certificates that expire within 30 days are renewed.")

        /// The options that locate the directory with the certificates and tokens.
        @OptionGroup var place: DirectoryOptions
        @Flag(help: "Renew all process certificates, for example after host names change.") var renew = false

        func run() async throws {
            let (cluster, directory) = try place.load()
            try UnexpandedPath.check(cluster.securityDirectory ?? directory.path)
            try directory.create()
            try await directory.makeAuthority(cluster: cluster.name)
            try directory.checkCAExpiry()
            for process in try directory.processes(of: cluster) {
                let file = "\(directory.path)/\(process.name).crt"
                if try await directory.makeCertificate(process, renewing: renew) {
                    Output.note("created \(file)")
                    guard directory.has("\(process.name).hosts"), cluster.node(named: process.name) == nil else {
                        continue
                    }
                    Output.note("  for the addresses in \(process.name).hosts; edit that file if the node has moved")
                } else if case let missing = try directory.missingHosts(of: process), !missing.isEmpty {
                    // Do not replace the certificate, because it may come from another issuer or list host names that
                    // the operator still needs.
                    Output.note(
                        "warning: \(file) is not valid for \(missing.joined(separator: ", ")), so clients cannot "
                            + "connect there; repeat this command with --renew")
                }
            }
            if !directory.has("tokens.json") {
                if directory.has("admin.token") {
                    // A running cluster may accept no other token.
                    let number: Int = (1...).first { !directory.has("admin.token.old-\($0)") } ?? 0
                    try directory.write(directory.read("admin.token"), to: "admin.token.old-\(number)")
                    Output.note("tokens.json is missing; kept the previous token in admin.token.old-\(number)")
                }
                let token = AccessToken(name: "admin")
                try directory.write(token.text + "\n", to: "admin.token")
                try TokenFile([.init(token, name: "admin", rights: .admin, prefix: nil)]).write(to: directory.tokens)
                Output.note("created \(directory.path)/admin.token with admin permissions")
            }
            Output.note(
                """
                \(directory.path) is ready. Configure clients with:
                  export KV_URL=\(cluster.consoleURLs.joined(separator: ",")) \
                KV_CA=\(Wording.shellQuoted("\(directory.path)/ca.crt")) \
                KV_TOKEN=$(cat \(Wording.shellQuoted("\(directory.path)/admin.token")))
                Each machine needs ca.crt, tokens.json, and the .crt and .key of its own processes. Keep \
                ca.key off these machines.
                """)
        }
    }

    struct AddToken: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Create a token and print it. It cannot be shown again.",
            discussion: "To replace a token with one of the same scope, use `kv security rotate`.")

        @OptionGroup var options: TokenOptions
        @Argument(help: "The token's name: \(AccessToken.nameRequirements).") var name: String
        @Option(
            name: .customLong("permissions"),
            help: ArgumentHelp(
                "The token's permissions: metrics, read, write or admin. The default is read.", valueName: "level"),
            transform: AddToken.parsePermissions(from:)) var rights: Grant.Rights?
        @Option(help: "Restrict the token to keys with this prefix.") var prefix: String?
        @Flag(help: "Replace the token with this name. Omitted options keep that token's scope.") var force = false

        private static func parsePermissions(from text: String) throws -> Grant.Rights {
            guard let rights = Grant.Rights(rawValue: text) else {
                throw ValidationError("expected metrics, read, write or admin")
            }
            return rights
        }

        func validate() throws {
            guard AccessToken.isValidName(name) else {
                throw ValidationError("invalid token name; use \(AccessToken.nameRequirements)")
            }
            try check(rights)
        }

        private func check(_ rights: Grant.Rights?) throws {
            guard rights != .admin || prefix == nil else {
                throw ValidationError("--prefix cannot be used with admin tokens, which apply to the whole cluster")
            }
            guard rights != .metrics || prefix == nil else {
                throw ValidationError("--prefix cannot be used with metrics tokens, which have access to no key")
            }
            guard prefix != "" else {
                throw ValidationError(
                    "--prefix is empty, possibly because a variable is unset; omit it to allow all keys")
            }
        }

        func run() async throws {
            let store: any TokenStore = try options.store()
            let existing: [TokensDocument.Token] = try await store.tokens(named: name)
            if let old = existing.first, !force {
                throw CommandFailure(
                    .error,
                    """
                    cannot add \(name): a token with this name exists, and has \(old.scope). Choose another name, keep \
                    that scope with `kv security rotate \(name)`, or add --force to replace the token
                    """)
            }
            // A replacement must not reach more keys merely because an option was omitted.
            let rights: Grant.Rights =
                try rights ?? existing.first.map { try Self.parsePermissions(from: $0.rights) } ?? .read
            try check(rights)
            let oldPrefix: String? =
                [.read, .write].contains(rights) ? existing.map(\.prefix).first { !$0.isEmpty } : nil
            try await store.add(name, rights: rights, prefix: prefix ?? oldPrefix, revoking: existing)
        }
    }

    struct RemoveToken: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove", abstract: "Revoke a token.",
            discussion: """
                If several tokens have the name, all are revoked, unless --id selects one. The command fails unless \
                every process confirms the revocation within --timeout, which here defaults to 15s.
                """,
            aliases: ["revoke", "rm"])

        @OptionGroup var options: TokenOptions
        @Argument(help: "The token's name.") var name: String
        @Option(help: "The token's ID, as `kv security list` shows it.") var id: String?

        func run() async throws {
            try await options.store().revoke(name, id: id)
        }
    }

    struct ListTokens: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List tokens, without their secrets.", aliases: ["ls"])

        @OptionGroup var options: TokenOptions

        func run() async throws {
            let tokens: [TokensDocument.Token] = try await options.store().list()
            let needsIDs: Bool = Set(tokens.map(\.name)).count < tokens.count
            var table = needsIDs ? Table("token", "permissions", "keys", "id") : Table("token", "permissions", "keys")
            for token in tokens {
                let keys: String = token.isForMetrics ? "none" : token.prefix.isEmpty ? "all" : "\(token.prefix)…"
                let id: String = token.id.map { token.isInUse ? "\($0) (KV_TOKEN)" : $0 } ?? "-"
                if needsIDs {
                    table.add(token.name, token.rights, keys, id)
                } else {
                    table.add(token.name, token.rights, keys)
                }
            }
            table.print()
        }
    }
}

extension SecurityDirectory {
    /// Returns the processes that need a certificate: those in the configuration, and the nodes invited with
    /// `kv invite`.
    func processes(of cluster: ClusterConfiguration) throws -> [Member] {
        cluster.certificateSubjects + (try invitedNodes()).filter { cluster.node(named: $0.name) == nil }
    }
}

extension ClusterConfiguration {
    /// The configured processes, each with the host names that its certificate must list.
    fileprivate var certificateSubjects: [SecurityDirectory.Member] {
        func subject(_ name: String, _ addresses: [NetworkAddress?], _ urls: [String?]) -> SecurityDirectory.Member {
            let advertisedHosts =
                addresses.compactMap { $0?.host } + urls.compactMap { $0.flatMap(URL.init(string:))?.host }
            return SecurityDirectory.Member(
                name: name, hosts: advertisedHosts + ["localhost", "127.0.0.1", "::1"] + hosts)
        }
        let separateController = controller.map { [subject("controller", [$0.advertise], [$0.publicURL])] } ?? []
        return separateController
            + nodes.map {
                let addresses = [$0.advertise, $0.control?.advertise] + $0.redis.map(\.advertise)
                return subject($0.name, addresses, [$0.publicURL, $0.control?.publicURL])
            }
    }
}
