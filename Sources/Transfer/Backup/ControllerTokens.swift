import FoundationEssentials
import KVClient
package import KVDocuments
package import KVProtocols

/// Reads and restores a cluster's tokens through its controller.
package struct ControllerTokens {
    private let controller: TransferContext

    package init(_ context: TransferContext) { controller = context.controller }

    package func list() async throws -> [TokensDocument.Token] {
        try await controller.fetch("/tokens", as: TokensDocument.self).tokens
    }

    package func fetchBackup() async throws -> TokenLedger {
        try await waitUntilTokensAreCollected()
        return try await controller.fetch("/tokens/backup", as: TokenLedger.self)
    }

    package func restore(_ backup: TokenLedger) async throws -> Int {
        let validIDs = Set(try await waitUntilTokensAreCollected().compactMap(\.id))
        let change: TokensDocument = try await merge(backup)
        try await waitUntilApplied(change, isRevocation: !validIDs.isDisjoint(with: backup.revoked))
        return change.tokens.count
    }

    package func merge(_ ledger: TokenLedger) async throws -> TokensDocument {
        let response = try await controller.request(
            .post, "/tokens/restore", headers: [("content-type", "application/json")],
            body: Array(JSONEncoder().encode(ledger)))
        return try controller.decode(TokensDocument.self, from: response)
    }

    /// Waits until the controller can list the tokens. In a new cluster, the controller first has to collect them from
    /// a few heartbeats.
    @discardableResult
    package func waitUntilTokensAreCollected() async throws -> [TokensDocument.Token] {
        try await Retry(for: controller.requestTimeout).run(
            timeoutMessage: { $0 }, { try await list() })
    }

    /// Waits, up to the timeout, for all processes to apply the change, so that a script can rely on it.
    /// - Throws: `TransferError` if a revocation is not confirmed by then.
    package func waitUntilApplied(_ response: TokensDocument, isRevocation: Bool) async throws {
        var document = response
        let deadline =
            ContinuousClock.now + (isRevocation ? controller.revocationTimeout : controller.requestTimeout)
        while !document.lagging.isEmpty, ContinuousClock.now < deadline {
            try await Task.sleep(for: .milliseconds(100))
            do {
                document = try await controller.fetch("/tokens", as: TokensDocument.self)
            } catch {
                if error.isTransient, ContinuousClock.now < deadline { continue }
                // A 401 means that the caller has revoked its own token. In that case, the controller has already
                // waited for the processes to apply the change before it responded.
                if error.httpStatus != 401 {
                    controller.note("cannot check the progress of the change: \(error.message)")
                }
                break
            }
        }
        guard !document.lagging.isEmpty else { return }
        let names: String = document.lagging.joined(separator: ", ")
        guard isRevocation else {
            return controller.warn("the change is saved, but not yet confirmed by \(names)")
        }
        throw TransferError(
            .error,
            """
            the revocation is saved, but not confirmed by \(names), where the token may still be valid. It takes effect \
            there once they reach the controller; `kv status` names them until then
            """)
    }
}
