import KVDocuments
import KVProtocols
import Logging

/// Merges the token ledgers (the access tokens and their revocations) of all processes (the nodes and a separate
/// controller), distributes the result, and tracks which processes have applied it.
struct TokenDistributor {
    private let store: StateStore
    /// The ledger merged from the processes' reports. It stays available even if the controller's state is lost or
    /// read-only, so that the current tokens still authorize `kv recover`. It is saved once the state is writable
    /// again. Merging is monotonic, so the ledger may be sent before it is saved.
    private var collectedLedger: TokenLedger?
    /// The token report of the controller process itself, if the controller is separate.
    private var controllerReport: TokenReport?
    private var isLedgerFull = false
    private var nextSaveAt = Int.min

    init(store: StateStore) { self.store = store }

    private var ledger: TokenLedger? { collectedLedger?.merging(store.state.tokens) ?? store.state.tokens }

    /// The revocations to send to a rejected or removed node, which needs them because it still serves local reads of
    /// its data.
    func revocations(for heartbeat: Heartbeat, _ view: ClusterView) -> TokenLedger? {
        guard let report = heartbeat.tokens, !view.isFromAnotherCluster(heartbeat), let ledger, !ledger.revoked.isEmpty,
            ledger.digest != report.digest
        else { return nil }
        return TokenLedger(revoked: ledger.revoked)
    }

    mutating func exchange(controllerReport report: TokenReport) -> TokenLedger? {
        // Once an embedded controller has taken over, do not track the separate controller's report, because that
        // process may be stopped at any time.
        if store.clusterMap?.system == nil { controllerReport = report }
        return exchange(report)
    }

    /// Merges a process's report into the ledger.
    /// - Returns: the merged ledger to send to the process, or `nil` if the process already has it.
    mutating func exchange(_ report: TokenReport) -> TokenLedger? {
        guard store.clusterMap != nil || report.digest != nil || ledger != nil else { return nil }
        let current = ledger ?? TokenLedger()
        var merged = current.merging(report.ledger)
        if merged.digest != current.digest {
            isLedgerFull = merged.encodedBytes > TokenLedger.maximumEncodedBytes
            if isLedgerFull {
                let revoked = Set(current.tokens.map(\.fingerprint)).intersection(merged.revoked)
                merged = current.merging(TokenLedger(revoked: Array(revoked)))
            }
        }
        collectedLedger = merged
        return merged.digest == report.digest ? nil : merged
    }

    mutating func saveIfDue(now: Int) {
        guard store.clusterMap != nil, !store.isReadOnly, now >= nextSaveAt, let ledger,
            ledger.digest != store.state.tokens?.digest
        else { return }
        nextSaveAt = now + 1_000
        do {
            try save(ledger)
        } catch {
            store.events.logger.debug("saving the tokens postponed", metadata: ["reason": "\(error)"])
        }
    }

    /// Revokes the tokens with this name, and adds `token` if there is one. Durable on return.
    mutating func replace(_ name: String, with token: TokenLedger.Token?, _ view: ClusterView) throws(ControllerError) {
        let current = try currentLedger(view)
        guard token != nil || current.tokens.contains(where: { $0.name == name }) else {
            throw ControllerError(.conflict, "There is no token named \(name). Run kv security list to see the names")
        }
        let next = current.revoking(name).merging(token.map { TokenLedger(tokens: [$0]) })
        guard next.tokens.contains(where: { $0.rights == "admin" }) else {
            throw ControllerError(.conflict, "This would leave no admin token. Add another admin token first")
        }
        guard token == nil || next.encodedBytes <= TokenLedger.maximumEncodedBytes else {
            throw ControllerError(.conflict, Self.fullMessage)
        }
        try save(next)
    }

    /// Merges a backup into the ledger. A token stays revoked if either the ledger or the backup revokes it. Durable on
    /// return.
    mutating func restore(_ backup: TokenLedger, _ view: ClusterView) throws(ControllerError) {
        let next = try currentLedger(view).merging(backup)
        guard next.tokens.contains(where: { $0.rights == "admin" }) else {
            throw ControllerError(.conflict, "This would leave no admin token. Add another admin token first")
        }
        guard next.encodedBytes <= TokenLedger.maximumEncodedBytes else {
            throw ControllerError(.conflict, Self.fullMessage)
        }
        try save(next)
    }

    func document(_ view: ClusterView) throws(ControllerError) -> TokensDocument {
        TokensDocument(
            tokens: try currentLedger(view).tokens.map {
                .init(name: $0.name, rights: $0.scope.rights, prefix: $0.scope.prefix, id: $0.fingerprint)
            },
            lagging: laggingProcessNames(view))
    }

    /// The ledger's digest, if every process has applied and saved that ledger.
    func confirmedDigest(_ view: ClusterView) -> String? {
        collectedLedger != nil && laggingProcessNames(view).isEmpty ? ledger?.digest : nil
    }

    func notes(_ view: ClusterView) -> [String] {
        let names = laggingProcessNames(view)
        guard !names.isEmpty else { return [] }
        let note =
            "The latest token changes are not confirmed by \(names.joined(separator: ", ")), where revoked tokens may "
            + "still be valid"
        return isLedgerFull ? [note, Self.fullMessage] : [note]
    }

    private static let fullMessage =
        "The token list has reached its limit of \(TokenLedger.maximumEncodedBytes >> 10) KiB. Revoke unused tokens"

    private func laggingProcessNames(_ view: ClusterView) -> [String] {
        // A saved ledger for which no process has sent a report is left over from before security was disabled. No
        // process lags in that case.
        guard collectedLedger != nil, let digest = ledger?.digest else { return [] }
        func lags(_ report: TokenReport?) -> Bool { report?.digest != digest || report?.saved != true }
        return view.state.members.filter { lags(view.heartbeats[$0.id]?.tokens) }.map(\.name).sorted()
            + (controllerReport != nil && lags(controllerReport) ? ["controller"] : [])
    }

    func currentLedger(_ view: ClusterView) throws(ControllerError) -> TokenLedger {
        _ = try view.currentMap()
        guard let ledger, !ledger.tokens.isEmpty else {
            throw ControllerError(.notReady, "The controller is still collecting the tokens. Retry shortly.")
        }
        return ledger
    }

    private mutating func save(_ next: TokenLedger) throws(ControllerError) {
        let (old, new) = (Set(store.state.tokens?.tokens ?? []), Set(next.tokens))
        try store.commit { state, _ in state.tokens = next }
        collectedLedger = next
        for (verb, tokens) in [("revoked", old.subtracting(new)), ("added", new.subtracting(old))] where !tokens.isEmpty
        {
            let names = tokens.map(\.name).sorted().prefix(10).joined(separator: ", ")
            let more = tokens.count > 10 ? " and \(tokens.count - 10) more" : ""
            store.events.log(.tokensChanged, .info, "Tokens \(verb): \(names)\(more)")
        }
    }
}
