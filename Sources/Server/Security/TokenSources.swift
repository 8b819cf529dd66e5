internal import KVProtocols

/// Determines a process's valid tokens: those of its file until it receives the cluster's ledger, and from then on
/// those of its replica.
struct TokenSources {
    private var file: TokenFile
    private var replica: TokenReplica?
    private var saved: TokenReplica?
    private var isAheadOfController = false

    init(file: TokenFile) { self.file = file }

    var entries: [TokenFile.Entry] { replica?.ledger.tokens.compactMap { TokenFile.Entry($0) } ?? file.entries }

    var unsaved: TokenReplica? { replica == saved ? nil : replica }

    var report: TokenReport {
        TokenReport(
            digest: replica?.ledger.digest, saved: replica?.ledger.digest == saved?.ledger.digest,
            ledger: isAheadOfController ? replica?.ledger : nil)
    }

    mutating func restore(_ stored: TokenReplica?) {
        (replica, saved) = (stored, stored)
        reload(file)
    }

    mutating func reload(_ file: TokenFile) {
        self.file = file
        replica?.absorb(file)
    }

    /// - Parameter ledger: the controller's response to `report`.
    mutating func receive(_ ledger: TokenLedger?) {
        isAheadOfController = false
        guard let ledger else { return }
        if replica == nil {
            replica = TokenReplica()
            reload(file)
        }
        replica?.merge(ledger)
        isAheadOfController = replica?.ledger.digest != ledger.digest
    }

    mutating func markSaved(_ replica: TokenReplica) { saved = replica }
}
