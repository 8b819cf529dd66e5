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
            if let warning = Self.warning(for: error, action: action) { Output.note(warning) }
        }
    }

    /// Returns the warning for a failed report, or `nil` for releases before 0.4.0. Those releases lack the route, so
    /// they return 404, or 403 for the read-only token of a save.
    static func warning(for error: CommandFailure, action: String) -> String? {
        if error.httpStatus == 404 || error.httpStatus == 403 && action == "save" { return nil }
        return "warning: cannot record this \(action) in the audit trail: \(error.message)"
    }
}
