import KVProtocols
import KVReplication
import KVStorage
import Logging

/// Filters the replication messages from peers, and delivers them to the partitions' state machines. With a slow
/// backend, a message first waits for its keys to be prefetched.
///
/// The protocol is safe with messages in any order, but each partition's messages are kept in order. Otherwise verified
/// reads would fail: a follower can confirm the leader's versions only if it has stored exactly the writes that were
/// sent before the `verify` message.
final class PeerInbox {
    private struct DeferredMessage {
        let partition: PartitionID
        let node: NodeID
        let header: Header
        let message: Message
        let bytes: Int
    }

    /// The memory limit for deferred messages. Further messages are dropped, and their senders resend them.
    static let maximumDeferredBytes = 64 << 20

    private let context: CoreContext
    private let cluster: ClusterState
    private let peers: Peers
    private let replicas: Replicas
    private let disk: DiskState
    private let rollbackGuard: RollbackGuard
    private var deferred = PrefetchQueue<DeferredMessage>()
    private var deferredBytes = 0
    private(set) var receivedCount: UInt64 = 0
    /// The number of messages that were dropped because their keys belong to another partition.
    private(set) var misplacedCount: UInt64 = 0
    /// The number of messages that were dropped because the disk was full or too slow.
    private(set) var droppedCount: UInt64 = 0

    init(
        context: CoreContext, cluster: ClusterState, peers: Peers, replicas: Replicas, disk: DiskState,
        rollbackGuard: RollbackGuard
    ) {
        self.rollbackGuard = rollbackGuard
        self.context = context
        self.cluster = cluster
        self.peers = peers
        self.replicas = replicas
        self.disk = disk
    }

    func receive(_ message: Message, _ header: Header, in partition: PartitionID, from node: NodeID) {
        receivedCount += 1
        guard rollbackGuard.allowsVotes(with: node) else { return }
        if case .leadershipRequest = message, !peers.allowsTransfer(to: node, now: context.now) { return }
        // Drop records that are addressed to the wrong partition. A backend would permanently reject such a record,
        // because it could not find the record again.
        let partitions = context.settings.partitions
        guard Int(partition.rawValue) < partitions,
            message.storesOnlyKeys(where: { $0.partition(of: partitions) == partition })
        else {
            misplacedCount += 1
            return context.logger.error(
                "dropped a message about a key of another partition",
                metadata: ["peer": "\(node)", "kv.partition": "\(partition)"])
        }
        guard context.prefetcher.isSlow || !deferred.isEmpty, !message.isAcknowledgement else {
            return deliver(message, header, in: partition, from: node)
        }
        let (keys, needsValues) = message.lookups
        let isFull = deferredBytes >= Self.maximumDeferredBytes
        if !keys.isEmpty, isFull || context.prefetcher.isBacklogged(.replication) { return droppedCount += 1 }
        for key in keys { _ = context.storage.prefetch(partition, key, value: needsValues, lane: .replication) }
        let fetches = context.prefetcher.takeMisses()
        guard !fetches.isEmpty || deferred.hasItems(in: partition) && !isFull else {
            return deliver(message, header, in: partition, from: node)
        }
        let item = DeferredMessage(
            partition: partition, node: node, header: header, message: message, bytes: message.estimatedBytes)
        deferredBytes += item.bytes
        deferred.append(item, in: partition, after: fetches)
    }

    func resumePrefetched() {
        for item in deferred.takeReady() {
            deferredBytes -= item.bytes
            deliver(item.message, item.header, in: item.partition, from: item.node)
        }
    }

    /// Drops the deferred messages of one peer, or of all peers if `node` is `nil`. Delivering such a message later
    /// would make a failed leader look alive.
    func discard(from node: NodeID?) {
        deferred.removeAll { item in
            guard node == nil || item.node == node else { return false }
            deferredBytes -= item.bytes
            return true
        }
    }

    private func deliver(_ message: Message, _ header: Header, in partition: PartitionID, from node: NodeID) {
        guard cluster.rejectionReason == nil else { return }
        if case .apply(let sequences, _) = message,
            let writes = replicas[partition]?.store.register.value?.writes(sequences, of: header.ballot),
            context.prefetcher.isSlow || !disk.hasSpace(for: writes)
        {
            // Split the transaction into single writes, so that each write gets its own prefetch, and the deletes are
            // accepted even on a full disk.
            for write in writes { receive(.accept(write.key, write.record), header, in: partition, from: node) }
            return
        }
        if disk.mustPostponeMove(message, membership: replicas[partition]?.machine.state.membership) {
            return droppedCount += 1
        }
        guard
            !disk.isTooFull(for: message)
                || disk.mustStoreDespiteFullDisk(
                    for: message, in: partition, membership: replicas[partition]?.machine.state.membership)
        else { return droppedCount += 1 }
        replicas.step(partition, .message(from: node, header, message))
    }

    func checkInvariants() -> [String] {
        deferred.items.reduce(0) { $0 + $1.bytes } == deferredBytes ? [] : ["the size of deferred messages is wrong"]
    }
}
