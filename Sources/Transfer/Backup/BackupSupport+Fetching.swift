import KVClient
import KVProtocols
import KVSnapshot

extension BackupSupport {
    /// Fetches the cluster's backup capabilities.
    /// - Throws: also if the cluster would not keep exact expiry times, or pause a Redis database during a restore.
    static func fetch(from context: TransferContext) async throws -> BackupSupport {
        let support: BackupSupport = try await Retry(for: .seconds(30)).run {
            "the cluster is unavailable: \($0); run `kv status` for details"
        } _: {
            try await context.fetch("/backup", as: BackupSupport.self)
        }
        guard 1...Slot.count ~= support.partitions else {
            throw TransferError(.error, "the server reported \(support.partitions) partitions; check the URL")
        }
        guard support.level >= 9 else {
            throw TransferError(
                .error, "the cluster is at level \(support.level); finish its upgrade, or use the servers' own `kv`")
        }
        return support
    }
}
