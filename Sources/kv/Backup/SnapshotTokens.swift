import KVDocuments
import KVProtocols
import KVSecurity

/// Copies a cluster's token hashes and revocations to and from a snapshot.
///
/// Keys can be saved and restored while the controller is down, so a failure to copy the tokens never prevents saving
/// or restoring the keys.
struct SnapshotTokens {
    /// How a restore treats the snapshot's tokens.
    enum Plan {
        case noAction
        /// The cluster uses tokens, but the snapshot has none.
        case missingFromSnapshot
        case skip(reason: String)
        case fail(reason: String)
        case restore(TokenLedger, into: ClusterTokens, changes: String)

        /// Prints the changes.
        /// - Returns: the problems that the restore would end with.
        func preview() -> [String] {
            switch self {
            case .noAction: break
            case .missingFromSnapshot:
                Output.note(
                    "the snapshot has no tokens; in a new cluster, restore them with `kv security restore FILE`")
            case .skip(let reason): Output.note("the snapshot's tokens are not restored: \(reason)")
            case .fail(let reason): return ["cannot restore the snapshot's tokens: \(reason)"]
            case .restore(_, _, let changes): Output.line("tokens: \(changes)")
            }
            return []
        }

        /// Restores the tokens, if the plan is to do so.
        /// - Returns: a message for each problem.
        func apply() async -> [String] {
            guard case .restore(let saved, let cluster, let changes) = self else { return preview() }
            do {
                _ = try await cluster.restore(saved)
                Output.note("tokens: \(changes)")
                return []
            } catch {
                return Plan.failure(error).preview()
            }
        }

        fileprivate static func failure(_ error: any Error) -> Plan {
            .fail(reason: "\(SnapshotTokens.cause(of: error)). Repeat the restore, or add --no-tokens")
        }
    }

    private let target: TargetOptions

    init(_ target: TargetOptions) { self.target = target }

    /// Fetches the cluster's tokens. Returns `nil` if the cluster does not use tokens, or `KV_TOKEN` is not an admin
    /// token. If the controller does not provide the tokens, prints a warning and returns `nil`.
    func fetch() async -> TokenLedger? {
        do {
            return try await isAdministrator() == true ? try await ClusterTokens(target).fetchBackup() : nil
        } catch {
            Output.note("warning: the snapshot does not include the cluster's tokens: \(Self.cause(of: error))")
            return nil
        }
    }

    /// Decides how to treat the snapshot's tokens.
    /// - Parameter tokensFlag: `true` for `--tokens`, `false` for `--no-tokens`, and `nil` for neither.
    /// - Throws: if `--tokens` cannot be honored.
    func plan(_ saved: TokenLedger?, tokensFlag: Bool?) async throws(CommandFailure) -> Plan {
        guard tokensFlag != false else { return .noAction }
        guard let saved else {
            if tokensFlag == nil {
                return TargetOptions.environmentVariable("KV_TOKEN") == nil ? .noAction : .missingFromSnapshot
            }
            throw CommandFailure(.error, "the snapshot has no tokens; omit --tokens, or use `kv security restore`")
        }
        let plan: Plan
        do { plan = try await planMerge(saved, isForced: tokensFlag == true) } catch { plan = .failure(error) }
        if tokensFlag == true, case .skip(let reason) = plan {
            throw CommandFailure(.error, "cannot restore the snapshot's tokens: \(reason)")
        }
        return plan
    }

    private func planMerge(_ saved: TokenLedger, isForced: Bool) async throws -> Plan {
        if let problem = saved.backupProblem { throw CommandFailure(.error, problem) }
        guard let isAdministrator = try await isAdministrator() else {
            return .skip(reason: "this cluster does not use tokens")
        }
        guard isAdministrator else { return .skip(reason: "that needs an admin token") }
        let cluster = ClusterTokens(target)
        let current: TokenLedger = try await cluster.fetchBackup()
        guard isForced || !Self.fingerprints(of: saved).isDisjoint(with: Self.fingerprints(of: current)) else {
            return .skip(reason: "they belong to another cluster; to add them anyway, use --tokens")
        }
        let merged: TokenLedger = current.merging(saved)
        guard merged.digest != current.digest else { return .noAction }
        let (before, revoked) = (Set(current.tokens), Set(merged.revoked))
        let groups: [(String, [TokenLedger.Token])] = [
            ("add", merged.tokens.filter { !before.contains($0) }),
            ("revoke", current.tokens.filter { revoked.contains($0.fingerprint) }),
        ]
        let changes: [String] = groups.filter { !$1.isEmpty }.map { "\($0) \($1.map(\.name).joined(separator: ", "))" }
        return .restore(
            saved, into: cluster,
            changes: changes.isEmpty ? "keep earlier revocations" : changes.joined(separator: "; "))
    }

    /// Whether `KV_TOKEN` is an admin token; `nil` if `KV_TOKEN` is not set, or the cluster does not use tokens.
    private func isAdministrator() async throws -> Bool? {
        guard TargetOptions.environmentVariable("KV_TOKEN") != nil else { return nil }
        let grant: PermissionsDocument = try await target.client().fetchDocument(
            "/whoami", as: PermissionsDocument.self)
        return grant.name.isEmpty ? nil : grant.rights == Grant.Rights.admin.rawValue
    }

    private static func fingerprints(of ledger: TokenLedger) -> Set<String> {
        Set(ledger.tokens.map(\.fingerprint) + ledger.revoked)
    }

    private static func cause(of error: any Error) -> String { CommandFailure(error)?.message ?? "\(error)" }
}
