internal import KVProtocols

/// Determines a process's valid tokens: those of its file until it receives the cluster's ledger, and from then on
/// those of its replica.
struct TokenSources {
    /// While reports fail, only one in this many includes the ledger. A ledger can be large, so it must not delay an
    /// election or accompany every retry.
    private static let failuresPerLedger = 8

    private(set) var file: TokenFile
    private var replica: TokenReplica?
    private var saved: TokenReplica?
    private var isAheadOfController = false
    private var failedReports = 0
    /// Fingerprints that an unverified sender reported as revoked. They are never saved or reported.
    private var suspended: Set<String> = []

    init(file: TokenFile) { self.file = file }

    var entries: [TokenFile.Entry] { unrevoked.filter { !suspended.contains($0.token.fingerprint) } }

    var hasSuspensions: Bool { !suspended.isEmpty }

    private var unrevoked: [TokenFile.Entry] {
        replica?.ledger.tokens.compactMap { TokenFile.Entry($0) } ?? file.entries
    }

    var unsaved: TokenReplica? { replica == saved ? nil : replica }

    var report: TokenReport {
        // Without a controller, reports go to the other nodes, which may have lost their revocations.
        let isDue = failedReports > 0 && failedReports.isMultiple(of: Self.failuresPerLedger)
        return TokenReport(
            digest: replica?.ledger.digest, saved: replica?.ledger.digest == saved?.ledger.digest,
            ledger: isAheadOfController || isDue ? replica?.ledger : nil)
    }

    mutating func restore(_ stored: TokenReplica?) {
        (replica, saved) = (stored, stored)
        reload(file)
    }

    mutating func reload(_ file: TokenFile) {
        self.file = file
        replica?.importFile(file)
    }

    /// - Parameter ledger: the controller's response to `report`.
    mutating func receive(_ ledger: TokenLedger?) {
        (isAheadOfController, failedReports) = (false, 0)
        guard let ledger else { return }
        if replica == nil {
            replica = TokenReplica()
            reload(file)
        }
        replica?.merge(ledger)
        isAheadOfController = replica?.ledger.digest != ledger.digest
    }

    mutating func noteFailedReport() { failedReports += 1 }

    /// Revokes the tokens, or only suspends them if the sender is not verified. Ignores unknown fingerprints, so that a
    /// sender cannot fill the ledger.
    mutating func revoke(_ fingerprints: [String], isVerified: Bool) {
        let valid = Set(unrevoked.map(\.token.fingerprint)).intersection(fingerprints)
        guard isVerified else { return suspended.formUnion(valid) }
        if !valid.isEmpty { receive(TokenLedger(revoked: Array(valid))) }
    }

    mutating func endSuspensions() { suspended = [] }

    mutating func markSaved(_ replica: TokenReplica) { saved = replica }
}
