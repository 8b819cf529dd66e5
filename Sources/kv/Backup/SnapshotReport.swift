import KVClient
import KVProtocols
import KVServer

/// Reports the outcome of a save or a restore to the cluster, for its audit trail.
struct SnapshotReport {
    let client: CommandClient
    let target: TargetOptions

    /// Sends the report. A failure is only a warning, because it does not affect the snapshot or the restored keys.
    /// - Parameter details: the parameters of `POST /backup/report`.
    func send(_ action: String, outcome: AuditRecord.Outcome, _ details: [(String, String?)]) async {
        let path: String = target.pathWithQuery(
            "/backup/report", [("action", action), ("outcome", outcome.rawValue)] + details)
        do {
            _ = try await client.request(.post, path)
        } catch {
            Output.note("warning: cannot record this \(action) in the audit trail: \(error.message)")
        }
    }
}
