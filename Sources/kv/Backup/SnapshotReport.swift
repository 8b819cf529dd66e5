import KVClient
import KVServer

/// Tells the cluster how a save or a restore has ended, for its audit trail.
struct SnapshotReport {
    let client: CommandClient
    let target: TargetOptions

    /// A failure is only a warning, because it does not affect the snapshot or the restored keys.
    /// - Parameter details: the parameters of `POST /backup/report`.
    func send(_ action: String, hasSucceeded: Bool, _ details: [(String, String?)]) async {
        let path: String = target.query(
            "/backup/report", [("action", action), ("outcome", hasSucceeded ? "ok" : "failed")] + details)
        do {
            _ = try await client.request(.post, path)
        } catch {
            // Releases before 0.4.0 lack the route, and reject a read-only token before they notice that.
            guard error.status != 404, error.status != 403 else { return }
            Output.note("warning: cannot record this \(action) in the audit trail: \(error.message)")
        }
    }
}
