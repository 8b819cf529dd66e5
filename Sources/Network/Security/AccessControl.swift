internal import FoundationEssentials
package import KVProtocols
internal import KVSystem
public import Logging
internal import Synchronization

/// Authenticates a server's clients. The valid tokens come from two sources: the cluster's replicated `TokenLedger`,
/// and a local token file that may change at any time.
public final class AccessControl: Sendable {
    /// The reason why authentication failed.
    public enum Refusal: Error, Hashable, Sendable {
        case missing, wrong
        /// There have been too many invalid tokens recently.
        case flood
    }

    /// The number of invalid tokens per window after which further invalid tokens are rejected as `.flood`. Valid
    /// tokens are always accepted.
    static let maximumFailuresPerWindow = 100
    static let window = Duration.seconds(10)
    private static let pollInterval = Duration.seconds(1)

    private struct KnownToken {
        var digest: [UInt8]
        var grant: Grant
    }

    private struct State {
        /// The tokens by name. Tokens that were created independently can share a name.
        var tokens: [String: [KnownToken]]
        var replicaPath: String?
        var hasSaveFailed = false
        var reloadError: String?
        var failures = 0
        var windowEnds = ContinuousClock.now
        /// The number of failures since startup, and how many of them have been logged.
        var allFailures: UInt64 = 0
        var loggedFailures: UInt64 = 0
    }

    private let path: String
    /// The file's change stamp (`SecretFile.stamp`) from the first read, so that `follow` detects a change that
    /// happened before it was called.
    private let firstStamp: [Int64]
    private let state: Mutex<State>
    /// The sources of the tokens. They have a separate lock, so that requests do not wait while tokens are merged.
    /// Acquire this lock before the lock of `state`.
    private let sources: Mutex<TokenSources>

    /// Reads the token file at `path`.
    public init(path: String) throws(SecurityError) {
        self.path = path
        firstStamp = SecretFile.stamp(path)
        let file = try TokenFile(path: path)
        state = Mutex(State(tokens: AccessControl.known(file.entries)))
        sources = Mutex(TokenSources(file: file))
    }

    private static func known(_ entries: [TokenFile.Entry]) -> [String: [KnownToken]] {
        var tokens: [String: [KnownToken]] = [:]
        for entry in entries {
            guard let digest = entry.digest else { continue }
            let grant = Grant(name: entry.name, rights: entry.rights, prefix: Array((entry.prefix ?? "").utf8))
            tokens[entry.name, default: []].append(KnownToken(digest: digest, grant: grant))
        }
        return tokens
    }

    /// Loads the cluster's tokens from the data directory. From then on, `follow` saves changes to that directory. Call
    /// this before serving requests.
    package func loadClusterTokens(inDataDirectory directory: String) throws(SecurityError) {
        let path = TokenReplica.path(inDataDirectory: directory)
        let stored = try TokenReplica.read(path)
        state.locked { $0.replicaPath = path }
        update { $0.restore(stored) }
    }

    package var report: TokenReport { sources.locked { $0.report } }

    /// Immediately applies the ledger with which the controller responded to `report`. Does no I/O.
    package func receive(_ ledger: TokenLedger?) {
        guard let ledger else { return sources.locked { $0.receive(nil) } }
        update { $0.receive(ledger) }
    }

    /// Records that no controller has responded to `report`.
    package func noteFailedReport() { sources.locked { $0.noteFailedReport() } }

    /// Applies the revocations in another node's ledger. New tokens in that ledger are ignored, because only the
    /// controller can determine whether that node may add tokens.
    /// - Parameter isVerified: whether that node is known to be a member. If not, its revocations only suspend the
    ///   tokens in this process, until `endSuspensions` is called.
    package func applyRevocations(of ledger: TokenLedger, isVerified: Bool) {
        update { $0.revoke(ledger.revoked, isVerified: isVerified) }
    }

    /// Ends the temporary effect of unverified revocations. Call after `receive`, if the ledger came from a controller
    /// that has received its members' heartbeats.
    package func endSuspensions() {
        if sources.locked({ $0.hasSuspensions }) { update { $0.endSuspensions() } }
    }

    private func update(_ change: @Sendable (inout TokenSources) -> Void) {
        sources.locked { sources in
            change(&sources)
            let tokens = AccessControl.known(sources.entries)
            state.locked { $0.tokens = tokens }
        }
    }

    func saveClusterTokens(logger: Logger) {
        guard let path = state.locked({ $0.replicaPath }), let replica = sources.locked({ $0.unsaved }) else {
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
    public func grant(authorization field: String?) throws(Refusal) -> Grant {
        guard let token = field.flatMap({ AccessToken.presented($0) }), !token.isEmpty else { throw .missing }
        guard let grant = grant(of: token) else { throw countFailure() }
        return grant
    }

    /// Whether this `Authorization` field still yields the grant `earlier`. Long-lived streams use this to detect
    /// revocation.
    public func isStillValid(authorization field: String, _ earlier: Grant) -> Bool {
        grantIfValid(authorization: field) == earlier
    }

    /// Like `grant`, but returns `nil` without a valid token, and does not count the failure. This suits the fast path,
    /// whose rejected requests are checked again on the general path, and the recheck of an open stream.
    public func grantIfValid(authorization field: String) -> Grant? {
        AccessToken.presented(field).flatMap { grant(of: $0) }
    }

    private func grant(of token: ArraySlice<UInt8>) -> Grant? {
        let name = String(decoding: token.prefix { $0 != UInt8(ascii: ".") }, as: UTF8.self)
        guard let known = state.locked({ $0.tokens[name] }) else { return nil }
        let digest = AccessToken.hash(token)
        return known.first { AccessControl.areEqual(digest, $0.digest) }?.grant
    }

    /// Compares in constant time.
    private static func areEqual(_ one: [UInt8], _ other: [UInt8]) -> Bool {
        one.count == other.count && zip(one, other).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
    }

    private func countFailure() -> Refusal {
        state.locked { state in
            let now = ContinuousClock.now
            if now >= state.windowEnds {
                state.windowEnds = now + AccessControl.window
                state.failures = 0
            }
            state.failures += 1
            state.allFailures += 1
            return state.failures > AccessControl.maximumFailuresPerWindow ? .flood : .wrong
        }
    }

    /// The number of requests with an invalid token since startup.
    public var wrongTokens: UInt64 { state.locked { $0.allFailures } }

    /// Why the token file could not be reloaded; `nil` while the tokens in use are those of the file. Until a reload
    /// succeeds, revoked tokens stay valid.
    public var reloadError: String? { state.locked { $0.reloadError } }

    /// Logs authentication failures at most once per window, however many there are.
    private func logFailures(_ logger: Logger, _ last: inout ContinuousClock.Instant) {
        guard ContinuousClock.now >= last + AccessControl.window else { return }
        let count = state.locked { state in
            defer { state.loggedFailures = state.allFailures }
            return state.allFailures - state.loggedFailures
        }
        guard count > 0 else { return }
        last = .now
        logger.warning("rejected requests with invalid tokens", metadata: ["requests": "\(count)"])
    }

    /// Watches the token file until cancelled, and applies changes within about a second. If the file is unreadable,
    /// the tokens stay unchanged, the error is logged once and reported by `reloadError`, and the read is retried every
    /// second.
    public func follow(logger: Logger) async {
        var lastLogged = ContinuousClock.now - AccessControl.window
        var seen = (stamp: firstStamp, signals: ReloadSignal.count)
        while !Task.isCancelled {
            defer { saveClusterTokens(logger: logger) }
            do { try await Task.sleep(for: AccessControl.pollInterval) } catch { return }
            logFailures(logger, &lastLogged)
            let now = (stamp: SecretFile.stamp(path), signals: ReloadSignal.count)
            guard now != seen || reloadError != nil else { continue }
            seen = now
            reload(logger: logger)
        }
    }

    private func warnIfValid(_ missing: Set<TokenLedger.Token>, _ logger: Logger) {
        let entries = sources.locked { $0.entries }
        let names = entries.filter { missing.contains($0.token) }.map(\.name)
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
            warnIfValid(Set(previous.entries.map(\.token)).subtracting(file.entries.map(\.token)), logger)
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
