import ArgumentParser
import FoundationEssentials
import KVClient
import KVConfiguration
import KVDocuments
import KVProtocols
import KVSecurity
import KVSystem
import SystemPackage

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
        if target.url != nil || !hasConfigurationFile && target.urls != nil { return try ClusterTokens(target) }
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
    private var context: TransferContext
    private var cluster: ControllerTokens { ControllerTokens(context) }

    init(_ target: TargetOptions) throws {
        self.target = target
        context = try target.context()
        context.store = try target.controllerClient()
    }

    func list() async throws -> [TokensDocument.Token] { try await cluster.list() }

    func tokens(named name: String) async throws -> [TokensDocument.Token] {
        try await cluster.waitUntilTokensAreCollected().filter { $0.name == name }
    }

    func add(_ name: String, rights: Grant.Rights, prefix: String?, revoking old: [TokensDocument.Token]) async throws {
        let all: [TokensDocument.Token] = try await cluster.waitUntilTokensAreCollected()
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
        try await cluster.waitUntilApplied(change, isRevocation: false)
        var revoker: ClusterTokens = self
        if rights == .admin, old.contains(where: \.isInUse) { try revoker.authenticate(with: token) }
        var lastChange: TokensDocument?
        // A revoked token can send no further request, so the caller's own is the last.
        for each in old.filter({ !$0.isInUse }) + old.filter(\.isInUse) {
            do { lastChange = try await revoker.send(.delete, name, [("id", each.id ?? "")]) } catch {
                Output.note("the new token is valid, but the old one may be too; check with `kv security list`")
                throw error
            }
        }
        if let lastChange { try await revoker.cluster.waitUntilApplied(lastChange, isRevocation: true) }
    }

    /// Creates a token without revoking any other.
    private func create(_ name: String, _ rights: Grant.Rights, _ prefix: String?, isNameInUse: Bool) async throws
        -> (token: String, change: TokensDocument)
    {
        // `POST /tokens` would revoke the other tokens with this name.
        if isNameInUse {
            let token = AccessToken(name: name)
            let entry = TokenFile.Entry(token, name: name, rights: rights, prefix: prefix)
            return (token.text, try await cluster.merge(TokenFile([entry]).ledger))
        }
        let change = try await send(.post, name, [("rights", rights.rawValue), ("prefix", prefix)])
        guard let token = change.token else {
            throw CommandFailure(.error, "the response has no token; check that the URL leads to the cluster")
        }
        return (token, change)
    }

    private mutating func authenticate(with token: String) throws {
        let transport = ClientSecurity.transport(token: token)
        context.store = try StoreClient(
            target.endpoints.map { Endpoint(url: $0.url, timeout: $0.timeout, transport: transport) }, to: .controller)
    }

    func revoke(_ name: String, id: String?) async throws {
        try await cluster.waitUntilTokensAreCollected()
        try await cluster.waitUntilApplied(send(.delete, name, [("id", id)]), isRevocation: true)
    }

    func fetchBackup() async throws -> TokenLedger { try await cluster.fetchBackup() }

    func restore(_ backup: TokenLedger) async throws -> Int { try await cluster.restore(backup) }

    private func send(_ method: Transport.Method, _ name: String, _ parameters: [(String, String?)]) async throws
        -> TokensDocument
    {
        let response = try await context.request(method, "/tokens", [("name", name)] + parameters)
        return try context.decode(TokensDocument.self, from: response)
    }
}

/// Manages tokens by editing `tokens.json`. The `kv` processes on this machine read that file and propagate each change
/// to the cluster.
private struct LocalTokens: TokenStore {
    let path: String
    let dataDirectories: [String]
    let revocation: LocalRevocation

    /// Waits for other commands that are editing the file, because the later write would drop the earlier one's token
    /// or revocation. Closing the result releases the lock.
    private func lockDirectory() throws -> FileDescriptor {
        // This reports a missing or unreadable file with advice.
        _ = try TokenFile(path: path)
        let directory = try FileDescriptor.open(parentDirectory(of: path), .readOnly, options: .closeOnExec)
        Posix.waitForLock(directory.rawValue)
        return directory
    }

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
        let lock: FileDescriptor = try lockDirectory()
        defer { try? lock.close() }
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
        let lock: FileDescriptor = try lockDirectory()
        defer { try? lock.close() }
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
        let lock: FileDescriptor = try lockDirectory()
        defer { try? lock.close() }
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
