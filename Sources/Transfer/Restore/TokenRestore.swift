import KVProtocols
import KVSecurity
import KVSnapshot

/// The changes that a restore makes to the cluster's tokens. A token that the snapshot revokes is revoked in any
/// cluster, but its valid tokens are added only to a cluster that they belong to.
struct TokenRestore {
    /// Describes the changes; `nil` if there are none.
    private(set) var changes: String?
    /// Why the restore must not start: a token that the snapshot revokes might stay valid.
    private(set) var rejection: TransferError?
    /// Why the tokens cannot be restored now. The keys are restored anyway, because that needs no controller.
    private(set) var problem: String?
    /// Whether the changes may revoke or restrict the token that runs the restore.
    private(set) var revokesCaller = false

    private let context: TransferContext
    private var addition: TokenLedger?

    /// - Parameter flag: `true` for `--tokens`, `false` for `--no-tokens`, and `nil` for neither.
    /// - Throws: if `--tokens` cannot be honored.
    init(_ saved: TokenLedger?, into target: RestoreTarget, flag: Bool?) async throws(TransferError) {
        context = target.context
        guard flag != false else { return }
        let saved: TokenLedger = saved ?? TokenLedger()
        let caller: (name: String, isAdministrator: Bool)? = try await SnapshotTokens(context).caller()
        // An embedded node needs no token, even in a cluster that uses them.
        let usesTokens: Bool = caller != nil || target.backupSupport.revoked != nil
        if saved.tokens.isEmpty {
            guard flag == nil else {
                throw TransferError(.error, "the snapshot has no tokens; omit --tokens, or use `kv security restore`")
            }
            if usesTokens {
                context.note(
                    "the snapshot has no tokens; in a new cluster, restore them with `kv security restore FILE`")
            }
        }
        let lacksRevocations: Bool = !Set(saved.revoked).isSubset(of: target.backupSupport.revoked ?? [])
        guard lacksRevocations || !saved.tokens.isEmpty else { return }
        var reason: String?
        if let caller, caller.isAdministrator {
            do { reason = try await plan(saved, isForced: flag == true, callerName: caller.name) } catch {
                problem = Self.message(for: error)
            }
        } else {
            reason = usesTokens ? "that needs an admin token" : "this cluster does not use tokens"
            if usesTokens, lacksRevocations {
                reject(
                    "only an admin token can restore the snapshot's revocations, without which revoked tokens may be "
                        + "valid again. Use an admin token")
            }
        }
        guard let reason, !saved.tokens.isEmpty else { return }
        guard flag == nil else { throw TransferError(.error, "cannot restore the snapshot's tokens: \(reason)") }
        context.note("the snapshot's tokens are not restored: \(reason)")
    }

    /// Makes the changes, and returns a message if that fails.
    func apply() async -> String? {
        guard let addition, let changes else { return problem }
        do { _ = try await ControllerTokens(context).restore(addition) } catch { return Self.message(for: error) }
        context.note("tokens: \(changes)")
        return nil
    }

    /// - Returns: the reason why the snapshot's valid tokens are left out, if they are.
    private mutating func plan(_ saved: TokenLedger, isForced: Bool, callerName: String) async throws -> String? {
        if let problem = saved.backupProblem { throw TransferError(.error, problem) }
        let current: TokenLedger = try await ControllerTokens(context).fetchBackup()
        // The cluster's revocations are no evidence, because they may come from a snapshot of another cluster.
        let known = Set(saved.tokens.map(\.fingerprint) + saved.revoked)
        let addsTokens: Bool = isForced || current.tokens.contains { known.contains($0.fingerprint) }
        let addition: TokenLedger = addsTokens ? saved : TokenLedger(revoked: saved.revoked)
        let merged: TokenLedger = current.merging(addition)
        if !merged.tokens.contains(where: { $0.rights == Grant.Rights.admin.rawValue }) {
            reject(
                "the snapshot revokes every admin token of the cluster. First run `kv security restore FILE`, or add "
                    + "another admin token, and restore with that")
        }
        if merged.digest != current.digest {
            let (before, revocations) = (Set(current.tokens), Set(merged.revoked))
            let added: [String] = merged.tokens.filter { !before.contains($0) }.map(\.name)
            let revoked: [String] = current.tokens.filter { revocations.contains($0.fingerprint) }.map(\.name)
            let parts: [String] = [("add", added), ("revoke", revoked)].filter { !$1.isEmpty }.map {
                "\($0) \($1.joined(separator: ", "))"
            }
            changes = parts.isEmpty ? "keep earlier revocations" : parts.joined(separator: "; ")
            (self.addition, revokesCaller) = (addition, (revoked + added).contains(callerName))
        }
        return addsTokens ? nil : "they belong to another cluster; to add them anyway, use --tokens"
    }

    private mutating func reject(_ cause: String) {
        rejection = TransferError(.error, "nothing was changed, because \(cause). --no-tokens restores only the keys")
    }

    private static func message(for error: any Error) -> String {
        "cannot restore the snapshot's tokens: \(TransferError(converting: error).message). Repeat the restore, or add "
            + "--no-tokens"
    }
}
