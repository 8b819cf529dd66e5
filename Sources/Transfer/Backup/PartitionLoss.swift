import KVClient
import KVDocuments
import KVEssentials
import KVSnapshot

/// The partitions that a recovery has lost, and that are not restored. A later snapshot looks complete, but cannot
/// bring their keys back.
struct PartitionLoss {
    /// The fields that both the controller and the nodes report.
    private struct Health: Decodable {
        let lost: LossDocument?
        let clusterID: String?

        private enum CodingKeys: String, CodingKey {
            case lost
            case clusterID = "cluster_id"
        }
    }

    private static let timeout = Duration.seconds(2)

    private let loss: LossDocument
    private let clusterID: String?

    var partitions: [Int] { loss.partitions }

    /// Returns `nil` if nothing is lost. Backups must work without a controller, so a node's last report from it is
    /// used instead. If that shows no loss, the result comes with a note, because a node forgets it in a restart.
    static func fetch(through context: TransferContext) async -> PartitionLoss? {
        do { return try await fetch(from: context.store.controller()) } catch {
            if let loss = try? await fetch(from: context.store) { return loss }
            context.note("cannot check whether a recovery has lost partitions: \(error.message)")
            return nil
        }
    }

    private static func fetch(from server: StoreClient) async throws(StoreError) -> PartitionLoss? {
        let health: Health = try await server.withTimeout(timeout).document("/health", as: Health.self)
        return health.lost.map { PartitionLoss(loss: $0, clusterID: health.clusterID) }
    }

    /// Returns the lost partitions that the snapshot cannot restore, and the reason; `nil` if there are none.
    func gap(in head: SnapshotHead) -> (partitions: Set<Int>, message: String)? {
        var missing = Set(partitions)
        let reason: String
        if head.undo != nil {
            reason = "has only the keys that one command replaced"
        } else if let id = head.clusterID, id != clusterID {
            reason = "is from another cluster"
        } else {
            // The time covers snapshots that could not record the loss. A dropped node's data is older than its
            // snapshot.
            if head.source != .cluster || head.createdAt < loss.at {
                missing.formIntersection(head.lostPartitions ?? [])
            }
            reason = "was saved after their loss"
        }
        guard !missing.isEmpty else { return nil }
        return (
            missing,
            "this snapshot cannot restore the lost partitions \(Wording.ranges(Array(missing))), because it \(reason)"
        )
    }
}
