import KVPeers
import KVProtocols
import KVReplication
import KVStorage

/// Deletes expired keys. They come from two sources: the in-memory `ExpiryQueue`, and the storage's background search.
final class ExpiryDeleter {
    /// The maximum number of expiry deletes in flight, applied separately to the expiry queue and the expiry search. It
    /// is limited because clients' operations queue behind these deletes.
    private static let maximumExpiryDeletes = 1_024
    /// The number of keys after which a tick stops taking keys from the expiry queue.
    private static let expiryVisitsPerTick = 4_096
    /// The maximum number of expired keys per tick of which this node reminds their leaders; see `deleteExpired()`.
    private static let expiryRemindersPerTick = 32
    private static let expiryTimeoutMilliseconds: UInt64 = 5_000

    private let context: CoreContext
    private let cluster: ClusterState
    private let peers: Peers
    private let replicas: Replicas
    private let disk: DiskState
    private let operations: OperationRunner
    /// The keys from the expiry queue that are being deleted.
    private var deletingFromQueue: Set<Key> = []
    /// The keys from the expiry search that are being deleted. They are counted separately, so that the search's
    /// backlog does not delay the deletes from the expiry queue.
    private var deletingFromSearch: Set<Key> = []

    init(
        context: CoreContext, cluster: ClusterState, peers: Peers, replicas: Replicas, disk: DiskState,
        operations: OperationRunner
    ) {
        self.context = context
        self.cluster = cluster
        self.peers = peers
        self.replicas = replicas
        self.disk = disk
        self.operations = operations
    }

    /// Deletes the expired keys in the expiry queue. For partitions that another node leads, reminds that leader
    /// instead.
    func deleteExpired() {
        var (reminders, visited) = (0, 0)
        let limit = context.prefetcher.isSlow ? Self.maximumExpiryDeletes / 4 : Self.maximumExpiryDeletes
        while deletingFromQueue.count < limit, visited < Self.expiryVisitsPerTick,
            let expired = replicas.expiryQueue.takeExpired(at: context.wallTime, limit: limit - deletingFromQueue.count)
        {
            visited += expired.count
            for (key, retries) in expired {
                let partition = key.partition(of: context.settings.partitions)
                guard let leader = replicas[partition]?.machine.leader else { continue }
                if leader == cluster.me {
                    guard mayDeleteExpired(key, in: partition) else { continue }
                    deletingFromQueue.insert(key)
                    readExpired(key, in: partition)
                } else if retries.nonzeroBitCount == 1, reminders < Self.expiryRemindersPerTick, !disk.rejectsWrites {
                    // A leader that has restarted since the write does not have the key in its queue. Followers remind
                    // the leader with a read, at doubling intervals, and ignore the reply.
                    reminders += 1
                    let read = PeerRequest.operation(
                        partition, .get(key), timeoutMilliseconds: UInt32(Self.expiryTimeoutMilliseconds))
                    peers.post(.request(id: peers.newID(), read), to: leader)
                }
            }
        }
    }

    /// Deletes a key that the expiry search has found. If `maximumExpiryDeletes` such deletes are already in flight,
    /// the key is left for the search's next pass.
    func deleteExpired(_ key: Key, in partition: PartitionID) {
        guard deletingFromSearch.count < Self.maximumExpiryDeletes, mayDeleteExpired(key, in: partition) else { return }
        deletingFromSearch.insert(key)
        readExpired(key, in: partition)
    }

    private func mayDeleteExpired(_ key: Key, in partition: PartitionID) -> Bool {
        guard !deletingFromQueue.contains(key), !deletingFromSearch.contains(key) else { return false }
        return replicas[partition]?.machine.isSynced == true && !disk.rejectsWrites
    }

    /// Deletes an expired key by reading it: a read on the leader turns an expired value into a tombstone.
    private func readExpired(_ key: Key, in partition: PartitionID) {
        let deadline: UInt64 = context.now + Self.expiryTimeoutMilliseconds
        operations.beginBackgroundRead(.get(key), in: partition, deadline: deadline) {
            [unowned self] _ in
            if deletingFromQueue.remove(key) == nil { deletingFromSearch.remove(key) }
        }
    }
}
