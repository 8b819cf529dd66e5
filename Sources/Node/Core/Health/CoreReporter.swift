import KVProtocols
import KVReplication
import KVStorage
import Logging

/// Summarizes the state of the core's components for heartbeats, health and metrics. Each summary is O(partitions).
struct CoreReporter {
    private var statisticsFailure: StorageError?

    mutating func report(on core: NodeCore) -> CoreReport {
        let (storage, cluster, allReplicas) = (core.context.storage, core.cluster, core.replicas.all)
        let memberReplicas = allReplicas.filter { $0.machine.isMember }
        let statistics = readStatistics(core.context)
        core.disk.monitor.checkReserves(missingBytes: statistics?.missingReserveBytes ?? 0)
        // An idle node calls its backend only for statistics, so only that call can reveal an outage.
        let outage: StorageError? = statisticsFailure?.isTemporary == true ? statisticsFailure : nil
        // The state machine's count includes the records that a leader fetches from its peers because a backend outage
        // makes them unreadable. Those records are not corrupt, so ignore that count during an outage.
        let corruptRecordCount: Int = allReplicas.reduce(0) {
            $0 + max($1.store.corruptKeys.keys.count, outage == nil ? $1.machine.corruptCount : 0)
        }
        return CoreReport(
            identity: cluster.identity, map: cluster.map, recoveryFence: cluster.fence,
            durablePosition: storage.durablePosition,
            failure: storage.failure, degradation: storage.degradationBesidesHang ?? outage,
            rejectionReason: cluster.controllerRejection, isRolledBack: cluster.isRolledBack,
            statistics: statistics, overlayBytes: storage.overlayBytes,
            corruptRecordCount: corruptRecordCount,
            repairedRecordCount: allReplicas.reduce(0) { $0 + $1.store.repairedRecordCount },
            lastScrub: core.integrityChecker.lastScrub,
            replicaCount: memberReplicas.count,
            leaderlessReplicaCount: memberReplicas.count { $0.machine.leader == nil },
            ledPartitions: memberReplicas.compactMap {
                Self.leadershipReport($0, statistics, replicaCount: memberReplicas.count)
            },
            leaders: core.replicas.partitions.map(core.operations.leader),
            connectedPeers: core.peers.connected.sorted(),
            isShuttingDown: core.shutdown.hasBegun, pendingOperationCount: core.operations.count,
            counters: Self.counters(core),
            traffic: core.operations.traffic, storageHealth: Self.storageHealth(core),
            systemLeadership: core.systemReplica.leadership,
            latency: storage.latency, backupScanCount: allReplicas.reduce(0) { $0 + $1.machine.activeBackups },
            quarantineFollowUp: core.integrityChecker.followUp, leftBehind: cluster.applicableDropEvidence,
            lastServedBoot: cluster.lastServedBoot,
            isServing: cluster.applicableDropEvidence?.wasServing ?? core.isServing,
            failedRequests: core.operations.outcomeMonitor.report(),
            unstablePeers: core.peers.flappingDetector.unstablePeers(now: core.context.now),
            partitionsWithSilentLeader: Self.partitionsWithSilentLeader(memberReplicas, core.peers))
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
        if case let state = core.systemReplica.machine.state, state != .empty {
            partitions.append(
                Holdings.Partition(
                    partition: .system, membership: state.membership, ballot: state.promised.counter,
                    hasRecords: core.systemReplica.machine.isMember))
        }
        return Holdings(fence: core.cluster.fence, map: core.cluster.map, partitions: partitions)
    }

    private mutating func readStatistics(_ context: CoreContext) -> StorageStatistics? {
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

    private static func leadershipReport(_ replica: LocalReplica, _ statistics: StorageStatistics?, replicaCount: Int)
        -> Heartbeat
        .Leading?
    {
        guard let ballot = replica.leadingBallot else { return nil }
        var leading = Heartbeat.Leading(
            partition: replica.partition, ballot: ballot, epoch: replica.machine.state.membership.epoch,
            synced: replica.machine.isSynced, lagging: replica.machine.lagging)
        if let walk = replica.machine.walk {
            leading.progress = Heartbeat.Progress(
                passed: replica.store.walkProgress.keyCount(passedBy: walk), walk: walk,
                nodeKeys: statistics?.backend.keys ?? 0, nodeBytes: statistics?.backend.bytesOnDisk ?? 0,
                partitions: replicaCount)
        }
        return leading
    }

    /// Returns the partitions whose leader is connected to this node, although its heartbeats do not reach the
    /// controller.
    private static func partitionsWithSilentLeader(_ replicas: [LocalReplica], _ peers: Peers) -> [PartitionID] {
        let silentPeers: [NodeID] = peers.silentNodes.filter(peers.connected.contains)
        return silentPeers.isEmpty
            ? [] : replicas.filter { $0.machine.leader.map(silentPeers.contains) == true }.map(\.partition)
    }

    private static func counters(_ core: NodeCore) -> CoreCounters {
        var counters = core.operations.counters
        counters.replicationMessages = core.inbox.receivedCount
        counters.misplacedMessages = core.inbox.misplacedCount
        counters.droppedWhileFull = core.inbox.droppedCount + core.replicas.droppedAcknowledgements
        counters.scrubCorruptRecords = core.integrityChecker.corruptRecordCount
        counters.scrubInconsistentPartitions = core.integrityChecker.quarantineCount
        counters.turns = core.turnCount
        counters.prefetchedReads = core.context.prefetcher.completedReadCount
        counters.blockingReads = core.context.prefetcher.blockingReadCount
        return counters
    }

    private static func storageHealth(_ core: NodeCore) -> StorageHealth {
        let quarantined = core.integrityChecker.quarantined
        return StorageHealth(
            syncWaitMilliseconds: core.disk.monitor.syncWaitMilliseconds,
            hungFlushMilliseconds: core.context.storage.flushStallMilliseconds,
            isBufferFull: core.context.storage.isOverOverlayLimit,
            corruption: CorruptionReport(
                quarantined: quarantined, quarantines: core.integrityChecker.quarantineCount,
                mismatches: core.replicas.all.reduce(core.reads.checks.witness.mismatchCount) {
                    $0 + $1.machine.verificationMismatchCount
                }),
            isRebuilding: quarantined.contains {
                core.operations.leader(of: $0).map(core.peers.connected.contains) == true
            })
    }
}
