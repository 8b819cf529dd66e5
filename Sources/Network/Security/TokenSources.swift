internal import KVProtocols

/// Determines which tokens a process accepts. At first, these are the tokens in its local token file. Once the process
/// has received the cluster's `TokenLedger`, they are the tokens in its replica of that ledger.
struct TokenSources {
    /// A process regularly sends the controller a `TokenReport` about its ledger. While those reports fail, the whole
    /// ledger is attached once per this many failures. A ledger can be large, so sending it with every retry could
    /// delay an election.
    private static let failedReportsPerLedgerResend = 8

    private(set) var file: TokenFile
    private var replica: TokenReplica?
    private var savedReplica: TokenReplica?
    /// Whether the replica has tokens or revocations that the controller's last ledger lacked.
    private var isAheadOfController = false
    private var failedReportCount = 0
    /// The fingerprints of tokens that were reported as revoked by a node that is not known to belong to the cluster.
    /// This process rejects those tokens until `endSuspensions`, but never saves or reports the fingerprints.
    private var suspendedFingerprints: Set<String> = []

    init(file: TokenFile) { self.file = file }

    /// The tokens that the process accepts.
    var entries: [TokenFile.Entry] { unrevokedEntries.filter { !suspendedFingerprints.contains($0.token.fingerprint) } }

    var revokedFingerprints: [String] { replica?.ledger.revoked ?? file.revoked }

    var hasSuspensions: Bool { !suspendedFingerprints.isEmpty }

    private var unrevokedEntries: [TokenFile.Entry] {
        replica?.ledger.tokens.compactMap { TokenFile.Entry($0) } ?? file.entries
    }

    var unsavedReplica: TokenReplica? { replica == savedReplica ? nil : replica }

    /// The next report to the controller about this process's ledger.
    var report: TokenReport {
        // While no controller responds, reports go to the other nodes. Attach the ledger from time to time, because
        // those nodes may have lost their revocations.
        let shouldResendLedger =
            failedReportCount > 0 && failedReportCount.isMultiple(of: Self.failedReportsPerLedgerResend)
        return TokenReport(
            digest: replica?.ledger.digest, saved: replica?.ledger.digest == savedReplica?.ledger.digest,
            ledger: isAheadOfController || shouldResendLedger ? replica?.ledger : nil)
    }

    /// Adopts the replica that was saved in the data directory, and imports the token file into it.
    mutating func restore(_ stored: TokenReplica?) {
        (replica, savedReplica) = (stored, stored)
        reload(file)
    }

    mutating func reload(_ file: TokenFile) {
        self.file = file
        replica?.importFile(file)
    }

    /// Merges the controller's response to `report` into the replica.
    /// - Parameter ledger: the controller's ledger, if the response included it.
    mutating func receive(_ ledger: TokenLedger?) {
        (isAheadOfController, failedReportCount) = (false, 0)
        guard let ledger else { return }
        if replica == nil {
            replica = TokenReplica()
            reload(file)
        }
        replica?.merge(ledger)
        isAheadOfController = replica?.ledger.digest != ledger.digest
    }

    mutating func recordFailedReport() { failedReportCount += 1 }

    /// Revokes the tokens with these fingerprints. If the node that sent them is not verified to belong to the cluster,
    /// the tokens are only suspended (see `suspendedFingerprints`). Ignores unknown fingerprints, so that a sender
    /// cannot fill the ledger.
    mutating func revoke(_ fingerprints: [String], isVerified: Bool) {
        let known = Set(unrevokedEntries.map(\.token.fingerprint)).intersection(fingerprints)
        guard isVerified else { return suspendedFingerprints.formUnion(known) }
        if !known.isEmpty { receive(TokenLedger(revoked: Array(known))) }
    }

    mutating func endSuspensions() { suspendedFingerprints = [] }

    mutating func markSaved(_ replica: TokenReplica) { savedReplica = replica }
}
