import KVProtocols
import KVReplication
import KVStorage
import Logging

/// Summarizes the state of the core's components for heartbeats, health and metrics. Each summary is O(partitions).
struct CoreReporter {
    private var statisticsFailure: StorageError?

    mutating func report(on core: NodeCore) -> CoreReport {
        let (storage, cluster, all) = (core.context.storage, core.cluster, core.replicas.all)
        let members = all.filter { $0.machine.isMember }
        let statistics = statistics(core.context)
        core.disk.monitor.noteReserves(missingBytes: statistics?.missingReserveBytes ?? 0)
        // An idle node calls its backend only for statistics, so only that call can reveal an outage.
        let outage: StorageError? = statisticsFailure?.isTemporary == true ? statisticsFailure : nil
        // During an outage, a leader also fetches unreadable records from its peers. Those records are not reported as
        // corrupt.
        let corrupt: Int = all.reduce(0) {
            $0 + max($1.store.corrupt.keys.count, outage == nil ? $1.machine.corruptCount : 0)
        }
        return CoreReport(
            identity: cluster.identity, map: cluster.map, fence: cluster.fence, durable: storage.durable,
            failure: storage.failure, degradation: storage.degradationBesidesHang ?? outage,
            refusal: cluster.controllerRefusal, isRolledBack: cluster.isRolledBack,
            statistics: statistics, overlayBytes: storage.overlayBytes,
            corrupt: corrupt,
            replacedCorrupt: all.reduce(0) { $0 + $1.store.replacedCorrupt },
            lastScrub: core.integrityChecker.lastScrub,
            replicas: members.count, leaderless: members.count { $0.machine.leader == nil },
            leading: members.compactMap { Self.leading($0, statistics, replicas: members.count) },
            leaders: core.replicas.partitions.map(core.operations.leader), connected: core.peers.connected.sorted(),
            isLeaving: core.shutdown.hasBegun, operations: core.operations.count, counters: Self.counters(core),
            traffic: core.operations.traffic, storageHealth: Self.storageHealth(core), system: core.system.leading,
            latency: storage.latency, backupScans: all.reduce(0) { $0 + $1.machine.activeBackups },
            followUp: core.integrityChecker.followUp, leftBehind: cluster.leftBehind, servedBoot: cluster.servedBoot,
            isServing: cluster.leftBehind?.wasServing ?? core.isServing, failures: core.operations.outcomes.report(),
            unstable: core.peers.breaks.unstable(now: core.context.now), following: Self.following(members, core.peers))
    }

    /// Returns the node's map and replicas, for a recovery of the cluster.
    static func holdings(of core: NodeCore) -> Holdings {
        var partitions = core.replicas.partitions.compactMap { partition -> Holdings.Partition? in
            let state = core.context.storage.state(of: partition)
            let hasRecords = core.context.storage.digest(of: partition) != PartitionDigest()
            let isQuarantined = core.integrityChecker.quarantined.contains(partition)
            guard state != .empty || hasRecords || isQuarantined else { return nil }
            var held = Holdings.Partition(
                partition: partition, membership: state.membership, ballot: state.promised.counter,
                hasRecords: hasRecords)
            if isQuarantined { held.isQuarantined = true }
            return held
        }
        if case let state = core.system.machine.state, state != .empty {
            partitions.append(
                Holdings.Partition(
                    partition: .system, membership: state.membership, ballot: state.promised.counter,
                    hasRecords: core.system.machine.isMember))
        }
        return Holdings(fence: core.cluster.fence, map: core.cluster.map, partitions: partitions)
    }

    private mutating func statistics(_ context: CoreContext) -> StorageStatistics? {
        guard context.storage.failure == nil else { return nil }
        do {
            let statistics = try context.storage.statistics()
            statisticsFailure = nil
            return statistics
        } catch {
            // Every heartbeat needs the statistics, so only the first failure in a row is logged.
            if statisticsFailure == nil {
                context.logger.warning("failed to read storage statistics", metadata: ["error": "\(error)"])
            }
            statisticsFailure = error
            return nil
        }
    }

    private static func leading(_ replica: LocalReplica, _ statistics: StorageStatistics?, replicas: Int) -> Heartbeat
        .Leading?
    {
        guard let ballot = replica.leadingBallot else { return nil }
        var leading = Heartbeat.Leading(
            partition: replica.partition, ballot: ballot, epoch: replica.machine.state.membership.epoch,
            synced: replica.machine.isSynced, lagging: replica.machine.lagging)
        if let walk = replica.machine.walk {
            leading.progress = Heartbeat.Progress(
                passed: replica.store.walkCount.keys(behind: walk), walk: walk,
                nodeKeys: statistics?.backend.keys ?? 0, nodeBytes: statistics?.backend.bytesOnDisk ?? 0,
                partitions: replicas)
        }
        return leading
    }

    private static func following(_ replicas: [LocalReplica], _ peers: Peers) -> [PartitionID] {
        let leaders: [NodeID] = peers.silent.filter(peers.connected.contains)
        return leaders.isEmpty
            ? [] : replicas.filter { $0.machine.leader.map(leaders.contains) == true }.map(\.partition)
    }

    private static func counters(_ core: NodeCore) -> CoreCounters {
        var counters = core.operations.counters
        counters.machineMessages = core.inbox.received
        counters.misplacedMessages = core.inbox.misplaced
        counters.droppedWhileFull = core.inbox.dropped + core.replicas.droppedAcknowledgements
        counters.scrubCorrupt = core.integrityChecker.corruptRecords
        counters.scrubInconsistent = core.integrityChecker.quarantines
        counters.turns = core.turns
        counters.prefetchedReads = core.context.prefetcher.completedReads
        counters.blockingReads = core.context.prefetcher.blockingReads
        return counters
    }

    private static func storageHealth(_ core: NodeCore) -> StorageHealth {
        let quarantined = core.integrityChecker.quarantined
        return StorageHealth(
            syncMilliseconds: core.disk.monitor.syncMilliseconds,
            flushMilliseconds: core.context.storage.flushStallMilliseconds,
            isBufferFull: core.context.storage.isOverLimit,
            corruption: CorruptionReport(
                quarantined: quarantined, quarantines: core.integrityChecker.quarantines,
                mismatches: core.replicas.all.reduce(0) { $0 + $1.machine.mismatches }),
            isRebuilding: quarantined.contains {
                core.operations.leader(of: $0).map(core.peers.connected.contains) == true
            })
    }
}
