import KVProtocols
import KVReplication
import KVStorage
import Logging

/// The fence of a recovery: memberships, maps, refusals and identities of a lower epoch are rejected.
struct Fence {
    var epoch: UInt64 = 0
    /// The journal position from which the fence is durable.
    var position: UInt64 = 0
}

/// A node's part in the recovery of its cluster: rule 11 of docs/protocol.md.
extension NodeCore {
    static let fenceName = "fence"

    /// From now on rejects everything of an epoch below this one, from controllers and peers alike.
    /// - Returns: whether the fence is durable. It soon will be; asking again is harmless.
    func raiseFence(to epoch: UInt64) -> Bool {
        if epoch > fence.epoch {
            storage.saveNode(Self.fenceName, Array(String(epoch).utf8))
            fence = Fence(epoch: epoch, position: storage.appended)
            stepAll(.fence(epoch))
            logger.notice("the cluster is being recovered", metadata: ["kv.fence": "\(epoch)"])
        }
        return storage.durable >= fence.position
    }

    /// What this node knows and holds. O(partitions).
    func holdings() -> Holdings {
        var partitions: [Holdings.Partition] = []
        for index in replicas.indices {
            let partition = PartitionID(UInt16(index))
            let state = storage.state(of: partition)
            let hasRecords = storage.digest(of: partition) != PartitionDigest()
            guard state != .empty || hasRecords || quarantined.contains(partition) else { continue }
            var held = Holdings.Partition(
                partition: partition, membership: state.membership, ballot: state.promised.counter,
                hasRecords: hasRecords)
            if quarantined.contains(partition) { held.isQuarantined = true }
            partitions.append(held)
        }
        return Holdings(fence: fence.epoch, map: map, partitions: partitions)
    }

    /// A folder that was restored from a copy continues under a new incarnation, which the recovery's map names: if the
    /// machine that it was copied from comes back, it is not taken for the member.
    func takeIncarnation(from map: ClusterMap) {
        guard fence.epoch > 0, map.epoch >= fence.epoch, let own = map.node(identity.node), own.name == identity.name,
            own.incarnation != identity.incarnation
        else { return }
        identity.incarnation = own.incarnation
        saveIdentity()
        logger.notice("this node's folder was put back from a copy and goes on as the member")
    }
}
