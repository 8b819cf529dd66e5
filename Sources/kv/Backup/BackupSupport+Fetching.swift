import KVClient
import KVProtocols
import KVSnapshot

extension BackupSupport {
    /// Fetches the cluster's backup capabilities. Returns `nil` if the cluster runs an older release, or its upgrade is
    /// not finished.
    static func fetch(from client: CommandClient) async throws -> BackupSupport? {
        try await Retry(for: .seconds(30)).run {
            "the cluster is unavailable: \($0); run `kv status` for details"
        } _: {
            let support: BackupSupport
            do throws(CommandFailure) {
                support = try await client.fetchDocument("/backup", as: BackupSupport.self)
            } catch {
                guard error.httpStatus == 404 else { throw error }
                return nil
            }
            guard 1...Slot.count ~= support.partitions else {
                throw CommandFailure(.error, "the server reported \(support.partitions) partitions; check the URL")
            }
            return support.isAvailable ? support : nil
        }
    }
}
