import KVProtocols
import KVPeers
import KVStorage

extension Node {
    public func status() async -> NodeStatus {
        if let report = watchdog.reportIfBlocked { return status(from: report) }
        return await core.report().map(status(from:)) ?? stoppedStatus
    }

    public func mayBeIsolatedOrBlocked() async -> Bool {
        if watchdog.reportIfBlocked != nil { return true }
        // Both conditions are necessary for `isIsolatedFromPeers`.
        guard network.failures.contains(where: \.isLasting) else { return false }
        return await core.perform { $0.peers.connected.isEmpty } ?? false
    }

    private func status(from report: CoreReport) -> NodeStatus {
        let reasons = healthReasons(report)
        let peerCount = (report.map?.nodes.count ?? 1) - 1
        let backend = report.statistics?.backend
        let label = settings.backendLabel
        let isIsolated = isIsolatedFromPeers(report)
        var status = NodeStatus(
            name: settings.name, id: report.identity.flatMap { $0.node == NodeID(0) ? nil : $0.node },
            clusterName: settings.clusterName, mapEpoch: report.map?.epoch ?? 0, backend: label.type,
            isReady: report.failure == nil && report.map != nil && !isRejectedByCluster(report)
                && !report.isShuttingDown
                && !isIsolated && report.storageHealth.isReady,
            reasons: reasons.map(\.message),
            replicas: report.replicaCount, leading: report.ledPartitions.count,
            leaderless: report.leaderlessReplicaCount,
            connectedPeers: report.connectedPeers.count, peers: max(0, peerCount), keys: backend?.keys ?? 0,
            bytesOnDisk: backend?.bytesOnDisk ?? 0, bytesFree: backend?.bytesFree ?? 0,
            overlayBytes: report.overlayBytes, journalDurable: report.durablePosition, counters: counters(report),
            backendMetrics: (backend?.details ?? []).map {
                NodeStatus.Counter(
                    name: $0.name, help: "Statistic of the \(label.name) backend.", value: $0.value)
            }, gauges: gauges(report))
        status.reasonCodes = reasons.map(\.code.rawValue)
        status.conditions = report.storageHealth.conditions + (isIsolated ? [Self.isolatedCondition] : [])
        status.stallMilliseconds = report.storageHealth.longestStallMilliseconds
        status.clusterID = report.map?.cluster
        (status.backendName, status.histograms) = (label.name, histograms(report.latency))
        status.bytesReusable = backend?.reportedReusableBytes ?? 0
        return status
    }

    /// Returns the node's health problems, with causes before their effects.
    private func healthReasons(_ report: CoreReport) -> [HealthFinding] {
        var reasons = report.storageReasons
        func add(_ code: ReasonCode, _ message: String) { reasons.append(HealthFinding(code, message)) }
        func partitions(_ count: some BinaryInteger) -> String { count == 1 ? "1 partition" : "\(count) partitions" }
        if let distrustReason = controllerSession.distrustMessage { add(.controllerIgnored, distrustReason) }
        if report.recoveryFence > report.map?.epoch ?? 0 {
            add(.recoveryUnfinished, "a cluster recovery was started but not finished; run `kv recover` again")
        }
        if report.isShuttingDown { add(.stopping, "the node is stopping and transferring leadership") }
        if let rejection = report.rejectionReason {
            add(.nodeRejected, "the controller rejected this node: \(rejection)")
        }
        if report.isRolledBack, report.rejectionReason == nil { add(.nodeRejected, ClusterState.rollbackReason) }
        if report.leftBehind != nil { add(.leftBehind, ClusterState.leftBehindReason) }
        if report.map == nil { add(.noMap, "no cluster map yet: waiting for the controller") }
        reasons += linkReasons(report)
        if report.leaderlessReplicaCount > 0 {
            add(.noLeader, "no known leader for \(partitions(report.leaderlessReplicaCount))")
        }
        if let pass = report.lastScrub, pass.unreadable > 0 {
            add(.scrubUnreadable, "the scrub could not read \(partitions(pass.unreadable)) completely")
        }
        return reasons
    }

    /// Whether neither the controller nor the peers accept this node, so that it can serve nothing.
    private func isRejectedByCluster(_ report: CoreReport) -> Bool {
        report.leftBehind != nil
            || controllerSession.distrustMessage != nil && report.replicaCount > 0
                && report.leaderlessReplicaCount == report.replicaCount
    }

    private var stoppedStatus: NodeStatus {
        let label = settings.backendLabel
        var status = NodeStatus(
            name: settings.name, id: nil, clusterName: settings.clusterName, mapEpoch: 0, backend: label.type,
            isReady: false, reasons: ["the node is stopping"], replicas: 0, leading: 0, leaderless: 0,
            connectedPeers: 0, peers: 0, keys: 0, bytesOnDisk: 0, bytesFree: 0, overlayBytes: 0, journalDurable: 0,
            counters: [], backendMetrics: [])
        status.reasonCodes = [ReasonCode.stopping.rawValue]
        status.backendName = label.name
        return status
    }

    /// The storage's latency histograms. No name starts with `backend_`: that prefix belongs to the backend's own
    /// statistics, whose names a plugin chooses.
    private func histograms(_ latency: StorageLatency) -> [NodeStatus.Histogram] {
        [
            .init(name: "storage_commit", help: "Time to commit one batch to the backend.", durations: latency.commits),
            .init(name: "storage_read", help: "Time to look up one key in the backend.", durations: latency.reads),
            .init(name: "journal_sync", help: "Time of one fsync of the journal.", durations: latency.journalSyncs),
        ]
    }

    private func gauges(_ report: CoreReport) -> [NodeStatus.Counter] {
        let scrub = report.statistics?.scrub ?? ScrubMetrics()
        return [
            NodeStatus.Counter(
                name: "damaged_waiting", help: "Corrupt records awaiting repair from another replica.",
                value: UInt64(report.corruptRecordCount)),
            NodeStatus.Counter(
                name: "quarantined_partitions", help: "Corrupt replicas on this node that have not been rebuilt.",
                value: UInt64(report.storageHealth.corruption.quarantined.count)),
            NodeStatus.Counter(
                name: "backup_scans", help: "Backup scans in progress in the partitions that this node leads.",
                value: UInt64(report.backupScanCount)),
            NodeStatus.Counter(
                name: "scrub_partitions_done", help: "Partitions completed in the current scrub pass.",
                value: UInt64(scrub.partitionsDone)),
            NodeStatus.Counter(
                name: "disk_reserved_bytes", help: "Bytes that the journal, its reserve and the ballast use on disk.",
                value: report.statistics?.reservedBytes ?? 0),
            NodeStatus.Counter(
                name: "disk_reserve_missing_bytes", help: "Bytes that the journal's reserve and the ballast lack.",
                value: report.statistics?.missingReserveBytes ?? 0),
        ]
    }

    private func counters(_ report: CoreReport) -> [NodeStatus.Counter] {
        func counter(_ name: String, _ help: String, _ value: UInt64) -> NodeStatus.Counter {
            NodeStatus.Counter(name: name, help: help, value: value)
        }
        let coreCounters = report.counters
        let scrub = report.statistics?.scrub ?? ScrubMetrics()
        let network = network.counters
        let corruption = report.storageHealth.corruption
        return [
            counter("reads", "Reads started on this node.", coreCounters.reads),
            counter("writes", "Writes started on this node.", coreCounters.writes),
            counter("forwarded", "Operations forwarded to another node.", coreCounters.forwarded),
            counter("refused", "Operations rejected without being applied.", coreCounters.rejected),
            counter("unknown", "Writes whose outcome is unknown.", coreCounters.unknownOutcomes),
            counter("machine_messages", "Replication messages received.", coreCounters.replicationMessages),
            counter(
                "dropped_while_full", "Replication messages dropped because the disk was full or too slow.",
                coreCounters.droppedWhileFull),
            counter(
                "misplaced_messages", "Peer messages dropped because their keys belong to another partition.",
                coreCounters.misplacedMessages),
            counter(
                "damaged_records", "Records that failed verification and were replaced.", report.repairedRecordCount),
            counter("quarantines", "Times a replica on this node was quarantined as corrupt.", corruption.quarantines),
            counter("verification_mismatches", "Verified reads in which replicas disagreed.", corruption.mismatches),
            counter("scrub_records", "Records that the scrub has read and verified.", scrub.records),
            counter("scrub_bytes", "Bytes of keys and values that the scrub has read.", scrub.bytes),
            counter(
                "scrub_damaged", "Corrupt records found by the scrub or a listing.", coreCounters.scrubCorruptRecords),
            counter(
                "scrub_inconsistent", "Partitions whose records differed from their digest.",
                coreCounters.scrubInconsistentPartitions),
            counter("scrub_unreadable", "Partitions that the scrub could not read completely.", scrub.unreadable),
            counter("scrub_passes", "Passes of the scrub over the whole backend.", scrub.passes),
            counter("engine_turns", "Iterations of the node's event loop.", coreCounters.turns),
            counter("prefetched_reads", "Backend reads that ran on reader threads.", coreCounters.prefetchedReads),
            counter(
                "blocking_reads", "Reads of a slow backend that ran on the event loop.", coreCounters.blockingReads),
            counter("journal_syncs", "Syncs of the journal.", report.statistics?.journalSyncs ?? 0),
            counter("flushes", "Batches flushed to the backend.", report.statistics?.flushes ?? 0),
            counter(
                "storage_committed_operations", "Operations in the batches committed to the backend.",
                report.latency.committedOperations),
            counter("peer_messages_sent", "Messages sent to peers.", network.messagesOut),
            counter("peer_sent_bytes", "Bytes sent to peers, excluding keepalives.", network.bytesOut),
            counter(
                "peer_received_bytes", "Bytes received from peers, excluding keepalives.", network.bytesIn),
            counter(
                "peer_messages_dropped", "Messages to peers dropped because the link was down or its queue was full.",
                network.dropped),
        ]
    }
}
