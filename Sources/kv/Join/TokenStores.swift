import ArgumentParser
import FoundationEssentials
import KVClient
import KVConfiguration
import KVDocuments
import KVProtocols
import KVSecurity

/// The tokens that `kv security` manages, either through the admin API or in a local file.
protocol TokenStore {
    func list() async throws -> [TokensDocument.Token]
    /// The tokens that `add` would revoke.
    func tokens(named name: String) async throws -> [TokensDocument.Token]
    /// Creates a token and prints it.
    func add(_ name: String, rights: Grant.Rights, prefix: String?) async throws
    /// Revokes the tokens with this name.
    /// - Parameter id: if not `nil`, only the token with this ID is revoked.
    func revoke(_ name: String, id: String?) async throws
    func fetchBackup() async throws -> TokenLedger
    /// Merges a backup into the tokens, and returns the number of valid tokens afterwards.
    func restore(_ backup: TokenLedger) async throws -> Int
}

struct TokenOptions: ParsableArguments {
    /// The options that locate the configuration file and, through it, the security directory.
    @OptionGroup var place: Security.DirectoryOptions
    @OptionGroup var target: TargetOptions

    func store() throws -> any TokenStore {
        let hasConfigurationFile = place.source.path(place.source.overrides()) != nil
        if target.url != nil || !hasConfigurationFile && target.urls != nil { return ClusterTokens(target) }
        let (cluster, directory) = try place.load()
        let backends = cluster.nodes.map(\.backend) + [cluster.controller?.backend].compactMap { $0 }
        return LocalTokens(path: directory.tokens, dataDirectories: backends.map(\.path))
    }
}

/// Manages tokens through the admin API.
struct ClusterTokens: TokenStore {
    private let target: TargetOptions
    private let client: CommandClient

    init(_ target: TargetOptions) {
        self.target = target
        client = target.controllerClient()
    }

    func list() async throws -> [TokensDocument.Token] {
        try await client.fetchDocument("/tokens", as: TokensDocument.self).tokens
    }

    func add(_ name: String, rights: Grant.Rights, prefix: String?) async throws {
        try await changeTokens(.post, name, [("rights", rights.rawValue), ("prefix", prefix)])
    }

    func tokens(named name: String) async throws -> [TokensDocument.Token] {
        try await waitUntilTokensAreCollected().filter { $0.name == name }
    }

    /// Like `add`, but the other tokens with this name stay valid.
    func addAlongside(_ name: String, rights: Grant.Rights, prefix: String?) async throws {
        let token = AccessToken(name: name)
        _ = try await restore(TokenFile([.init(token, name: name, rights: rights, prefix: prefix)]).ledger)
        Output.line(token.text)
    }

    func revoke(_ name: String, id: String?) async throws { try await changeTokens(.delete, name, [("id", id)]) }

    func fetchBackup() async throws -> TokenLedger {
        try await waitUntilTokensAreCollected()
        return try await client.fetchDocument("/tokens/backup", as: TokenLedger.self)
    }

    func restore(_ backup: TokenLedger) async throws -> Int {
        try await waitUntilTokensAreCollected()
        let response = try await client.request(
            .post, "/tokens/restore", headers: [("content-type", "application/json")],
            body: Array(JSONEncoder().encode(backup)))
        let document = try client.decode(TokensDocument.self, from: response)
        try await waitUntilApplied(document)
        return document.tokens.count
    }

    private func changeTokens(_ method: Transport.Method, _ name: String, _ parameters: [(String, String?)])
        async throws
    {
        try await waitUntilTokensAreCollected()
        let response = try await client.request(method, target.pathWithQuery("/tokens", [("name", name)] + parameters))
        let document = try client.decode(TokensDocument.self, from: response)
        if let token = document.token { Output.line(token) }
        try await waitUntilApplied(document)
    }

    /// Waits until the controller can list the tokens. In a new cluster, the controller first has to collect them from
    /// a few heartbeats.
    @discardableResult
    private func waitUntilTokensAreCollected() async throws -> [TokensDocument.Token] {
        try await Retry(for: .milliseconds(target.timeoutMilliseconds)).run(
            timeoutMessage: { $0 }, { try await list() })
    }

    /// Waits, up to the timeout, for all processes to apply the change, so that a script can rely on it.
    private func waitUntilApplied(_ response: TokensDocument) async throws {
        var document = response
        let deadline = ContinuousClock.now + .milliseconds(target.timeoutMilliseconds)
        while !document.lagging.isEmpty, ContinuousClock.now < deadline {
            try await Task.sleep(for: .milliseconds(100))
            do {
                document = try await client.fetchDocument("/tokens", as: TokensDocument.self)
            } catch {
                // A 401 means that the caller has revoked its own token. In that case, the controller has already
                // waited for the processes to apply the change before it responded.
                if error.httpStatus != 401 { Output.note("cannot check the progress of the change: \(error.message)") }
                break
            }
        }
        guard !document.lagging.isEmpty else { return }
        Output.note(
            """
            warning: the change is saved, but not yet confirmed by \(document.lagging.joined(separator: ", ")); \
            `kv status` shows the remaining nodes
            """)
    }
}

/// Manages tokens by editing `tokens.json`. The `kv` processes on this machine read that file and propagate each change
/// to the cluster.
private struct LocalTokens: TokenStore {
    let path: String
    let dataDirectories: [String]

    /// Reads the copy of the cluster's tokens that each process on this machine keeps in its data directory.
    private func readTokenReplicas(warns: Bool) -> [TokenReplica] {
        Set(dataDirectories).sorted().compactMap { directory in
            do {
                return try TokenReplica.read(TokenReplica.path(inDataDirectory: directory))
            } catch {
                if warns { Output.note("warning: tokens added on other machines may be missing: \(error)") }
                return nil
            }
        }
    }

    /// Returns the valid tokens: those in `file`, merged with those that this machine's processes have received from
    /// the cluster.
    private func validTokens(with file: TokenFile) -> [TokenLedger.Token] {
        receivedLedger(with: file)?.tokens ?? file.entries.map(\.token)
    }

    /// The tokens that this machine's processes have received from the cluster, merged with `file`; `nil` if no process
    /// has received any.
    private func receivedLedger(with file: TokenFile) -> TokenLedger? {
        var ledger: TokenLedger?
        for var replica in readTokenReplicas(warns: true) {
            replica.importFile(file)
            ledger = replica.ledger.merging(ledger)
        }
        return ledger
    }

    func fetchBackup() throws -> TokenLedger {
        let file = try TokenFile(path: path)
        if let ledger = receivedLedger(with: file) { return ledger }
        Output.note("warning: only the tokens in \(path) are known on this machine; use --url to save the cluster's")
        return file.ledger
    }

    func restore(_ backup: TokenLedger) async throws -> Int {
        var file = try TokenFile(path: path)
        let clusterLedger = receivedLedger(with: file)
        let currentLedger = clusterLedger ?? file.ledger
        let merged = currentLedger.merging(backup)
        guard merged.tokens.contains(where: { $0.rights == "admin" }) else {
            throw CommandFailure(.error, "this would leave no admin token; add another admin token first")
        }
        let skipped = file.restore(backup, existing: currentLedger)
        try file.write(to: path)
        if clusterLedger == nil {
            Output.note("copy \(path) to every machine of the cluster")
        } else {
            try await waitForRevocation(of: currentLedger.tokens.filter { merged.revoked.contains($0.fingerprint) })
        }
        guard skipped.isEmpty else {
            throw CommandFailure(
                .error,
                """
                restored all but \(skipped.joined(separator: ", ")), because \(path) has other tokens with these names; \
                run the command again with --url when the cluster is up
                """)
        }
        return merged.tokens.count
    }

    func list() throws -> [TokensDocument.Token] {
        validTokens(with: try TokenFile(path: path)).map {
            .init(name: $0.name, rights: $0.rights, prefix: $0.prefix, id: $0.fingerprint)
        }
    }

    func tokens(named name: String) throws -> [TokensDocument.Token] { try list().filter { $0.name == name } }

    func add(_ name: String, rights: Grant.Rights, prefix: String?) async throws {
        var file = try TokenFile(path: path)
        let (token, previousTokens) = (AccessToken(name: name), validTokens(with: file).filter { $0.name == name })
        file.revoke(previousTokens)
        file.set(.init(token, name: name, rights: rights, prefix: prefix))
        try file.write(to: path)
        Output.line(token.text)
        try await waitForRevocation(of: previousTokens)
    }

    func revoke(_ name: String, id: String?) async throws {
        var file = try TokenFile(path: path)
        func matches(_ token: TokenLedger.Token) -> Bool {
            token.name == name && (id == nil || token.fingerprint == id)
        }
        let previousTokens = validTokens(with: file).filter(matches)
        file.revoke(previousTokens)
        // Names are unique within the file.
        guard file.entries.contains(where: { matches($0.token) }) && file.remove(name) || !previousTokens.isEmpty else {
            let suffix: String = id == nil ? "" : " with this ID"
            throw CommandFailure(
                .error, "there is no token '\(name)'\(suffix); run `kv security list` to see the names")
        }
        try file.write(to: path)
        try await waitForRevocation(of: previousTokens)
    }

    /// Waits briefly for a process on this machine to pick up the revocation, and prints a warning if none does. A
    /// revocation in a file that no running process reads must not look like a success.
    private func waitForRevocation(of tokens: [TokenLedger.Token]) async throws {
        guard let fingerprint = tokens.first?.fingerprint else { return }
        for _ in 0..<30 {
            let saved = readTokenReplicas(warns: false)
            if saved.contains(where: { $0.ledger.revoked.contains(fingerprint) }) { return }
            if saved.isEmpty { break }
            try await Task.sleep(for: .milliseconds(100))
        }
        Output.note(
            """
            warning: no process on this machine has shared the revocation with the cluster; use --url, or copy \
            \(path) to the cluster's machines
            """)
    }
}
