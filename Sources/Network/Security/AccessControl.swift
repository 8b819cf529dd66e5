internal import FoundationEssentials
package import KVProtocols
internal import KVSystem
public import Logging
internal import Synchronization

/// Authenticates a server's clients. The valid tokens come from two sources: the cluster's replicated `TokenLedger`,
/// and a local token file that may change at any time.
public final class AccessControl: Sendable {
    /// The reason why authentication failed.
    public enum AuthenticationError: Error, Hashable, Sendable {
        case missing, invalid
        /// There have been too many invalid tokens recently.
        case tooManyFailures
    }

    /// The number of invalid tokens per window after which further invalid tokens are rejected as `.tooManyFailures`.
    /// Valid tokens are always accepted.
    static let maximumFailuresPerWindow = 100
    static let failureWindow = Duration.seconds(10)
    private static let pollInterval = Duration.seconds(1)

    private struct KnownToken {
        var digest: [UInt8]
        var grant: Grant
    }

    private struct State {
        /// The tokens by name. Tokens that were created independently can share a name.
        var tokens: [String: [KnownToken]]
        /// The file in which this process stores its copy of the cluster's tokens.
        var clusterTokensPath: String?
        var hasSaveFailed = false
        var reloadError: String?
        var failuresInWindow = 0
        var windowEndsAt = ContinuousClock.now
        /// The number of failures since startup, and how many of them have been logged.
        var totalFailures: UInt64 = 0
        var loggedFailures: UInt64 = 0
        var revokedTokenLog = RevokedTokenLog()
    }

    /// Increases after every change of the valid tokens. It is never 0.
    let generation: Atomic<UInt64> = Atomic(1)
    private let path: String
    /// The file's change stamp (`SecretFile.changeStamp`) from the first read, so that `watchTokenFile` detects a
    /// change that happened before it was called.
    private let firstStamp: [Int64]
    private let state: Mutex<State>
    /// The sources of the tokens. They have a separate lock, so that requests do not wait while tokens are merged.
    /// Acquire this lock before the lock of `state`.
    private let sources: Mutex<TokenSources>

    /// Reads the token file at `path`.
    public init(path: String) throws(SecurityError) {
        self.path = path
        firstStamp = SecretFile.changeStamp(path)
        let file = try TokenFile(path: path)
        state = Mutex(State(tokens: AccessControl.tokensByName(file.entries)))
        sources = Mutex(TokenSources(file: file))
    }

    private static func tokensByName(_ entries: [TokenFile.Entry]) -> [String: [KnownToken]] {
        var tokens: [String: [KnownToken]] = [:]
        for entry in entries {
            guard let digest = entry.digest else { continue }
            tokens[entry.name, default: []].append(KnownToken(digest: digest, grant: entry.grant))
        }
        return tokens
    }

    /// Loads the cluster's tokens from the data directory. From then on, `watchTokenFile` saves changes to that
    /// directory. Call this before serving requests.
    package func loadClusterTokens(inDataDirectory directory: String) throws(SecurityError) {
        let path = TokenReplica.path(inDataDirectory: directory)
        let stored = try TokenReplica.read(path)
        state.locked { $0.clusterTokensPath = path }
        update { $0.restore(stored) }
    }

    /// The report about this process's tokens that is sent to the controller.
    package var tokenReport: TokenReport { sources.locked { $0.report } }

    /// The fingerprints of the revoked tokens that this process knows.
    package var revokedFingerprints: [String] { sources.locked { $0.revokedFingerprints } }

    /// Immediately applies the ledger with which the controller responded to `tokenReport`. Does no I/O.
    /// - Parameter ledger: `nil` if the controller's response contained no ledger.
    package func receive(_ ledger: TokenLedger?) {
        guard let ledger else { return sources.locked { $0.receive(nil) } }
        update { $0.receive(ledger) }
    }

    /// Records that no controller has responded to `tokenReport`.
    package func recordFailedReport() { sources.locked { $0.recordFailedReport() } }

    /// Applies the revocations in another node's ledger. New tokens in that ledger are ignored, because only the
    /// controller can determine whether that node may add tokens.
    /// - Parameter isVerified: whether that node is known to belong to the cluster. If not, its revocations only
    ///   suspend the tokens in this process, until `endSuspensions` is called.
    package func applyRevocations(of ledger: TokenLedger, isVerified: Bool) {
        update { $0.revoke(ledger.revoked, isVerified: isVerified) }
    }

    /// Accepts the tokens again that `applyRevocations` only suspended. Call this after `receive`, and only if the
    /// ledger came from a controller that has received the nodes' heartbeats, and so knows their revocations.
    package func endSuspensions() {
        if sources.locked({ $0.hasSuspensions }) { update { $0.endSuspensions() } }
    }

    private func update(_ change: @Sendable (inout TokenSources) -> Void) {
        sources.locked { sources in
            change(&sources)
            let tokens = AccessControl.tokensByName(sources.entries)
            let revoked = Set(sources.revokedFingerprints)
            state.locked {
                $0.tokens = tokens
                $0.revokedTokenLog.revokedFingerprints = revoked
            }
            generation.add(1, ordering: .releasing)
        }
    }

    func saveClusterTokens(logger: Logger) {
        guard let path = state.locked({ $0.clusterTokensPath }), let replica = sources.locked({ $0.unsavedReplica })
        else {
            return
        }
        do {
            try replica.write(to: path)
            sources.locked { $0.markSaved(replica) }
            state.locked { $0.hasSaveFailed = false }
        } catch {
            guard !state.locked({ exchange(&$0.hasSaveFailed, with: true) }) else { return }
            logger.error("failed to save the cluster's tokens; retrying every second", metadata: ["error": "\(error)"])
        }
    }

    /// Returns the permissions of the sender of this `Authorization` field. Costs one lock and one hash. The comparison
    /// takes constant time, so timing does not reveal where a token differs from the valid token.
    public func grant(authorization field: String?) throws(AuthenticationError) -> Grant {
        try grant(authorization: field, client: nil)
    }

    /// - Parameter client: the sender's IP address, which is logged if the token is revoked.
    package func grant(authorization field: String?, client: @autoclosure () -> String?) throws(AuthenticationError)
        -> Grant
    {
        guard let token = field.flatMap({ AccessToken.extract($0) }), !token.isEmpty else { throw .missing }
        if let grant = grant(of: token) { return grant }
        let (hash, address): (String, String) = (SHA256.hexDigest(Array(token)), client() ?? "unknown")
        state.locked { $0.revokedTokenLog.record(token, hash: hash, client: address) }
        throw countFailure()
    }

    /// Whether this `Authorization` field still yields the grant `earlier`. Long-lived streams use this to detect
    /// revocation.
    public func isStillValid(authorization field: String, _ earlier: Grant) -> Bool {
        grantIfValid(authorization: field) == earlier
    }

    /// Like `grant`, but returns `nil` without a valid token, and does not count the failure. This suits the fast path,
    /// whose rejected requests are checked again on the general path, and the recheck of an open stream.
    public func grantIfValid(authorization field: String) -> Grant? {
        AccessToken.extract(field).flatMap { grant(of: $0) }
    }

    private func grant(of token: ArraySlice<UInt8>) -> Grant? {
        let name = AccessToken.name(in: token)
        guard let candidates = state.locked({ $0.tokens[name] }) else { return nil }
        let digest = AccessToken.hash(token)
        return candidates.first { AccessControl.areEqual(digest, $0.digest) }?.grant
    }

    /// Compares in constant time.
    static func areEqual(_ one: some Collection<UInt8>, _ other: some Collection<UInt8>) -> Bool {
        one.count == other.count && zip(one, other).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
    }

    private func countFailure() -> AuthenticationError {
        state.locked { state in
            let now = ContinuousClock.now
            if now >= state.windowEndsAt {
                state.windowEndsAt = now + AccessControl.failureWindow
                state.failuresInWindow = 0
            }
            state.failuresInWindow += 1
            state.totalFailures += 1
            return state.failuresInWindow > AccessControl.maximumFailuresPerWindow ? .tooManyFailures : .invalid
        }
    }

    /// The number of requests with an invalid token since startup.
    public var invalidTokenCount: UInt64 { state.locked { $0.totalFailures } }

    /// Why the last reload of the token file failed; `nil` if it did not fail. Until a reload succeeds, tokens that
    /// were revoked in the file stay valid.
    public var reloadError: String? { state.locked { $0.reloadError } }

    /// Logs authentication failures at most once per window, however many there are.
    private func logFailures(_ logger: Logger, _ lastLoggedAt: inout ContinuousClock.Instant) {
        guard ContinuousClock.now >= lastLoggedAt + AccessControl.failureWindow else { return }
        let count = state.locked { state in
            defer { state.loggedFailures = state.totalFailures }
            return state.totalFailures - state.loggedFailures
        }
        guard count > 0 else { return }
        lastLoggedAt = .now
        logger.warning("rejected requests with invalid tokens", metadata: ["requests": "\(count)"])
        for fields in state.locked({ $0.revokedTokenLog.takeReport() }) {
            logger.warning("rejected a revoked token", metadata: fields)
        }
    }

    /// Watches the token file until cancelled, and applies changes within about a second. If the file is unreadable,
    /// the tokens stay unchanged, the error is logged once and reported by `reloadError`, and the read is retried every
    /// second.
    public func watchTokenFile(logger: Logger) async {
        var lastLoggedAt = ContinuousClock.now - AccessControl.failureWindow
        var seen = (stamp: firstStamp, signals: ReloadSignal.count)
        while !Task.isCancelled {
            defer { saveClusterTokens(logger: logger) }
            do { try await Task.sleep(for: AccessControl.pollInterval) } catch { return }
            logFailures(logger, &lastLoggedAt)
            let current = (stamp: SecretFile.changeStamp(path), signals: ReloadSignal.count)
            guard current != seen || reloadError != nil else { continue }
            seen = current
            reload(logger: logger)
        }
    }

    /// Logs a warning if tokens that have disappeared from the token file are still accepted.
    private func warnIfStillValid(_ removedTokens: Set<TokenLedger.Token>, _ logger: Logger) {
        let entries = sources.locked { $0.entries }
        let names = entries.filter { removedTokens.contains($0.token) }.map(\.name)
        guard !names.isEmpty else { return }
        let list = names.prefix(10).joined(separator: ", ")
        logger.warning(
            "the token file is an older copy, so newer tokens stay valid; revoke them with `kv security remove`",
            metadata: ["count": "\(names.count)", "tokens": "\(list)"])
    }

    func reload(logger: Logger) {
        do {
            let file = try TokenFile(path: path)
            let previous = sources.locked { $0.file }
            update { $0.reload(file) }
            warnIfStillValid(Set(previous.entries.map(\.token)).subtracting(file.entries.map(\.token)), logger)
            state.locked { $0.reloadError = nil }
            logger.notice("tokens reloaded", metadata: ["tokens": "\(file.entries.count)"])
        } catch {
            let reason = String("\(error)".prefix(500))
            guard reason != reloadError else { return }
            state.locked { $0.reloadError = reason }
            logger.error("failed to reload tokens; the previous tokens stay valid", metadata: ["error": "\(reason)"])
        }
    }
}
