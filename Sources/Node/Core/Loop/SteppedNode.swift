package import KVProtocols
package import KVReplication
package import KVStorage
package import KVPeers
import Logging

/// A node's core and storage without threads, sockets or a controller: nothing happens outside of `step`.
///
/// This class exists for the cost benchmark, which has to run optimized code and therefore cannot use
/// `@testable import`.
package final class SteppedNode {
    private let core: NodeCore
    private let mailbox = Mailbox()

    /// - Parameter directory: a new data directory.
    package init(
        _ settings: NodeSettings, directory: DataDirectory, backend: any StorageBackend, map: ClusterMap,
        info: NodeInfo,
        links: any PeerLinks, clock: NodeClock
    ) throws {
        let storage = try NodeStorage(
            stepped: directory, backend: backend, partitions: settings.partitions,
            settings: NodeStorage.Settings(seed: settings.digestSeed), clock: clock
        ) { [mailbox] in _ = mailbox.put(.storage($0)) }
        var logger = Logger(label: settings.name)
        logger.logLevel = .warning
        let stored: ClusterState.Stored = try storage.boot(settings, newIncarnation: info.incarnation)
        core = NodeCore(
            settings: settings, storage: storage, stored: stored, links: links, logger: logger, clock: clock)
        var identity: NodeIdentity = stored.identity
        identity.cluster = map.cluster
        identity.node = info.id
        core.adopt(identity)
        core.rollbackGuard.recordControllerConfirmation()
        if core.cluster.adopt(map) { core.replicas.install(map) }
    }

    package var hasUnflushedWrites: Bool { core.context.storage.overlayBytes > 0 }

    /// Whether this node leads the partition and has learned the chosen record of every key.
    package func isSyncedLeader(_ partition: PartitionID) -> Bool { core.replicas[partition]?.machine.isSynced == true }

    /// Runs one turn of the core, then writes the journal and runs any flush that is due.
    package func step() {
        mailbox.take(core.turn)
        core.context.storage.runWorkers()
    }

    package func receive(_ event: PeerEvent) { _ = mailbox.put(.peer(event)) }

    package func submit(
        _ operation: Operation, in partition: PartitionID, completion: @escaping @Sendable (OperationResult) -> Void
    ) {
        _ = mailbox.put(.operation(partition, operation, deadline: core.context.now + 5_000, completion: completion))
    }

    package func submit(
        _ operations: [(id: Int, operation: Operation)], completion: @escaping @Sendable (Int, OperationResult) -> Void
    ) {
        let deadline: UInt64 = core.context.now + 5_000
        _ = mailbox.put(.perform { $0?.operations.begin(operations, deadline: deadline, completion: completion) })
    }

    /// Sends a request to the partition's application.
    package func call(
        _ partition: PartitionID, _ request: [UInt8], timeout: UInt64,
        completion: @escaping @Sendable (ApplicationReply) -> Void
    ) {
        _ = mailbox.put(
            .perform { $0?.applicationCalls.call(partition, request, timeout: timeout, completion: completion) })
    }
}
