import KVDocuments
import KVProtocols
import KVSecurity
import KVSnapshot

/// Reads the token hashes and revocations that belong in a snapshot of all keys.
struct SnapshotTokens {
    private let context: TransferContext

    init(_ context: TransferContext) { self.context = context }

    /// Returns the cluster's revocations, and for an admin token also its tokens; `nil` if there are neither. Keys can
    /// be saved while the controller is down, so it is only a warning if the controller does not provide the tokens.
    func fetch() async throws -> TokenLedger? {
        let revoked: [String] = try await BackupSupport.fetch(from: context).revoked ?? []
        let revocations: TokenLedger? = revoked.isEmpty ? nil : TokenLedger(revoked: revoked)
        do {
            guard try await caller()?.isAdministrator == true else { return revocations }
            return try await ControllerTokens(context).fetchBackup().merging(revocations)
        } catch {
            context.warn(
                "the snapshot does not include the cluster's tokens: \(TransferError(converting: error).message)")
            return revocations
        }
    }

    /// Describes the client's token; `nil` if it needs none.
    func caller() async throws(TransferError) -> (name: String, isAdministrator: Bool)? {
        let grant: PermissionsDocument = try await context.fetch("/whoami", as: PermissionsDocument.self)
        return grant.name.isEmpty ? nil : (grant.name, grant.rights == Grant.Rights.admin.rawValue)
    }
}
