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
    func tokens(named name: String) async throws -> [TokensDocument.Token]
    /// Creates a token, prints it, and only then revokes `old`, which are tokens with the same name.
    func add(_ name: String, rights: Grant.Rights, prefix: String?, revoking old: [TokensDocument.Token]) async throws
    /// Revokes the tokens with this name. Like every revocation, it throws unless all processes confirm it.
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
        return LocalTokens(
            path: directory.tokens, dataDirectories: cluster.processDirectories.map(\.path),
            revocation: LocalRevocation(cluster: cluster, path: directory.tokens, timeout: target.revocationTimeout))
    }
}

extension TargetOptions {
    /// How long to wait until every process has confirmed a revocation, which takes several heartbeats.
    fileprivate var revocationTimeout: Duration { .milliseconds(requestedTimeout?.milliseconds ?? 15_000) }
}

/// Manages tokens through the admin API.
struct ClusterTokens: TokenStore {
    private let target: TargetOptions
    private var client: CommandClient

    init(_ target: TargetOptions) {
        self.target = target
        client = target.controllerClient()
    }

    func list() async throws -> [TokensDocument.Token] {
        try await client.fetchDocument("/tokens", as: TokensDocument.self).tokens
    }

    func tokens(named name: String) async throws -> [TokensDocument.Token] {
        try await waitUntilTokensAreCollected().filter { $0.name == name }
    }

    func add(_ name: String, rights: Grant.Rights, prefix: String?, revoking old: [TokensDocument.Token]) async throws {
        let all: [TokensDocument.Token] = try await waitUntilTokensAreCollected()
        guard rights == .admin || all.contains(where: { $0.rights == "admin" && !old.contains($0) }) else {
            throw CommandFailure(.error, "this would leave no admin token; add another admin token first")
        }
        let (token, change) = try await create(name, rights, prefix, isNameInUse: all.contains { $0.name == name })
        do { try TokenDelivery.print(token) } catch let failure {
            let id = String(SHA256.hexDigest(Array(token.utf8)).prefix(16))
            do { _ = try await send(.delete, name, [("id", id)]) } catch {
                Output.note("cannot revoke the unused token; run `kv security remove \(name) --id \(id)`")
            }
            throw failure
        }
        try await waitUntilApplied(change, isRevocation: false)
        var revoker: ClusterTokens = self
        if rights == .admin, old.contains(where: \.isInUse) { revoker.authenticate(with: token) }
        var lastChange: TokensDocument?
        // A revoked token can send no further request, so the caller's own is the last.
        for each in old.filter({ !$0.isInUse }) + old.filter(\.isInUse) {
            do { lastChange = try await revoker.send(.delete, name, [("id", each.id ?? "")]) } catch {
                Output.note("the new token is valid, but the old one may be too; check with `kv security list`")
                throw error
            }
        }
        if let lastChange { try await revoker.waitUntilApplied(lastChange, isRevocation: true) }
    }

    /// Creates a token without revoking any other.
    private func create(_ name: String, _ rights: Grant.Rights, _ prefix: String?, isNameInUse: Bool) async throws
        -> (token: String, change: TokensDocument)
    {
        // `POST /tokens` would revoke the other tokens with this name.
        if isNameInUse {
            let token = AccessToken(name: name)
            let entry = TokenFile.Entry(token, name: name, rights: rights, prefix: prefix)
            return (token.text, try await merge(TokenFile([entry]).ledger))
        }
        let change = try await send(.post, name, [("rights", rights.rawValue), ("prefix", prefix)])
        guard let token = change.token else {
            throw CommandFailure(.error, "the response has no token; check that the URL leads to the cluster")
        }
        return (token, change)
    }

    private mutating func authenticate(with token: String) {
        let transport = ClientSecurity.transport(token: token)
        client = CommandClient(
            target.endpoints.map { Endpoint(url: $0.url, timeout: $0.timeout, transport: transport) }, to: .controller)
    }

    func revoke(_ name: String, id: String?) async throws {
        try await waitUntilTokensAreCollected()
        try await waitUntilApplied(send(.delete, name, [("id", id)]), isRevocation: true)
    }

    func fetchBackup() async throws -> TokenLedger {
        try await waitUntilTokensAreCollected()
        return try await client.fetchDocument("/tokens/backup", as: TokenLedger.self)
    }

    func restore(_ backup: TokenLedger) async throws -> Int {
        let validIDs = Set(try await waitUntilTokensAreCollected().compactMap(\.id))
        let change: TokensDocument = try await merge(backup)
        try await waitUntilApplied(change, isRevocation: !validIDs.isDisjoint(with: backup.revoked))
        return change.tokens.count
    }

    private func merge(_ ledger: TokenLedger) async throws -> TokensDocument {
        let response = try await client.request(
            .post, "/tokens/restore", headers: [("content-type", "application/json")],
            body: Array(JSONEncoder().encode(ledger)))
        return try client.decode(TokensDocument.self, from: response)
    }

    private func send(_ method: Transport.Method, _ name: String, _ parameters: [(String, String?)]) async throws
        -> TokensDocument
    {
        let response = try await client.request(method, target.pathWithQuery("/tokens", [("name", name)] + parameters))
        return try client.decode(TokensDocument.self, from: response)
    }

    /// Waits until the controller can list the tokens. In a new cluster, the controller first has to collect them from
    /// a few heartbeats.
    @discardableResult
    private func waitUntilTokensAreCollected() async throws -> [TokensDocument.Token] {
        try await Retry(for: .milliseconds(target.timeoutMilliseconds)).run(
            timeoutMessage: { $0 }, { try await list() })
    }

    /// Waits, up to the timeout, for all processes to apply the change, so that a script can rely on it.
    /// - Throws: `CommandFailure` if a revocation is not confirmed by then.
    private func waitUntilApplied(_ response: TokensDocument, isRevocation: Bool) async throws {
        var document = response
        let deadline =
            ContinuousClock.now + (isRevocation ? target.revocationTimeout : .milliseconds(target.timeoutMilliseconds))
        while !document.lagging.isEmpty, ContinuousClock.now < deadline {
            try await Task.sleep(for: .milliseconds(100))
            do {
                document = try await client.fetchDocument("/tokens", as: TokensDocument.self)
            } catch {
                if error.isTransient, ContinuousClock.now < deadline { continue }
                // A 401 means that the caller has revoked its own token. In that case, the controller has already
                // waited for the processes to apply the change before it responded.
                if error.httpStatus != 401 { Output.note("cannot check the progress of the change: \(error.message)") }
                break
            }
        }
        guard !document.lagging.isEmpty else { return }
        let names: String = document.lagging.joined(separator: ", ")
        guard isRevocation else {
            return Output.note("warning: the change is saved, but not yet confirmed by \(names)")
        }
        throw CommandFailure(
            .error,
            """
            the revocation is saved, but not confirmed by \(names), where the token may still be valid. It takes effect \
            there once they reach the controller; `kv status` names them until then
            """)
    }
}

/// Manages tokens by editing `tokens.json`. The `kv` processes on this machine read that file and propagate each change
/// to the cluster.
private struct LocalTokens: TokenStore {
    let path: String
    let dataDirectories: [String]
    let revocation: LocalRevocation

    /// Reads the copy of the cluster's tokens that each process on this machine keeps in its data directory.
    private func readTokenReplicas() -> [TokenReplica] {
        Set(dataDirectories).sorted().compactMap { directory in
            do {
                return try TokenReplica.read(TokenReplica.path(inDataDirectory: directory))
            } catch {
                Output.note("warning: tokens added on other machines may be missing: \(error)")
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
        for var replica in readTokenReplicas() {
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
            try await revocation.confirm(currentLedger.tokens.filter { merged.revoked.contains($0.fingerprint) })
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
            .init(name: $0.name, rights: $0.scope.rights, prefix: $0.scope.prefix, id: $0.fingerprint)
        }
    }

    func tokens(named name: String) throws -> [TokensDocument.Token] { try list().filter { $0.name == name } }

    func add(_ name: String, rights: Grant.Rights, prefix: String?, revoking old: [TokensDocument.Token]) async throws {
        var file = try TokenFile(path: path)
        let (token, oldIDs) = (AccessToken(name: name), old.compactMap(\.id))
        let previousTokens = validTokens(with: file).filter { oldIDs.contains($0.fingerprint) }
        file.revoke(previousTokens)
        file.set(.init(token, name: name, rights: rights, prefix: prefix))
        // The file holds one token for each name, so writing it also revokes the old one.
        try TokenDelivery.print(token.text)
        do { try file.write(to: path) } catch {
            throw CommandFailure(.error, "the printed token is not valid: \(error)")
        }
        try await revocation.confirm(previousTokens)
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
        try await revocation.confirm(previousTokens)
    }
}
