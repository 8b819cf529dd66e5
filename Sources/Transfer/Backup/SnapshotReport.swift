import KVClient
import KVProtocols
import KVSystem

/// Reports the outcome of a save or a restore to the cluster, for its audit trail.
struct SnapshotReport {
    let context: TransferContext

    /// Sends the report. A failure is only a warning, because it does not affect the snapshot or the restored keys.
    /// - Parameter details: the parameters of `POST /backup/report`.
    func send(_ action: String, outcome: AuditRecord.Outcome, _ details: [(String, String?)]) async {
        let query: TransferContext.Query = [("action", action), ("outcome", outcome.rawValue)] + details
        do {
            _ = try await context.request(.post, "/backup/report", query)
        } catch {
            context.warn("cannot record this \(action) in the audit trail: \(error.message)")
        }
    }
}
