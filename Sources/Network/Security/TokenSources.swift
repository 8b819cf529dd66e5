internal import KVProtocols

/// Determines which tokens a process accepts. At first, these are the tokens in its local token file. Once the process
/// has received the cluster's `TokenLedger`, they are the tokens in its replica of that ledger.
struct TokenSources {
    /// While reports to the controller fail, the ledger is attached to only one report in this many. A ledger can be
    /// large, so it must not delay an election or accompany every retry.
    private static let failuresPerLedger = 8

    private(set) var file: TokenFile
    private var replica: TokenReplica?
    private var saved: TokenReplica?
    private var isAheadOfController = false
    private var failedReports = 0
    /// The fingerprints of tokens that an unverified sender reported as revoked. This process rejects those tokens
    /// until `endSuspensions`, but never saves or reports the fingerprints.
    private var suspended: Set<String> = []

    init(file: TokenFile) { self.file = file }

    var entries: [TokenFile.Entry] { unrevoked.filter { !suspended.contains($0.token.fingerprint) } }

    var hasSuspensions: Bool { !suspended.isEmpty }

    private var unrevoked: [TokenFile.Entry] {
        replica?.ledger.tokens.compactMap { TokenFile.Entry($0) } ?? file.entries
    }

    var unsaved: TokenReplica? { replica == saved ? nil : replica }

    var report: TokenReport {
        // While no controller responds, reports go to the other nodes. Attach the ledger from time to time, because
        // those nodes may have lost their revocations.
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

    /// Merges the controller's response to `report` into the replica.
    /// - Parameter ledger: the controller's ledger, if the response included it.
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
