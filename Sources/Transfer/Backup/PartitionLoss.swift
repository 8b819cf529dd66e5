import KVClient
import KVDocuments
import KVEssentials
import KVSnapshot

/// The partitions that a recovery has lost, and that are not restored. A later snapshot looks complete, but cannot
/// bring their keys back.
struct PartitionLoss {
    /// The fields that an embedded node reports in place of the controller.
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

    /// Queries the controller. Returns `nil` if nothing is lost, or with a warning if no controller responds, because
    /// backups must work without one.
    static func fetch(through context: TransferContext) async -> PartitionLoss? {
        do throws(StoreError) {
            let health: Health = try await context.store.controller().withTimeout(timeout).document(
                "/health", as: Health.self)
            return health.lost.map { PartitionLoss(loss: $0, clusterID: health.clusterID) }
        } catch {
            context.note("cannot check whether a recovery has lost partitions: \(error.message)")
            return nil
        }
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
