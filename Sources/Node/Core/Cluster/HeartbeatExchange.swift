import KVProtocols
import KVReplication
import KVStorage
import Logging

/// The node's side of the heartbeat protocol, without I/O: builds heartbeats, and applies the controller's replies to
/// the core. `Node` and the cluster simulation carry the messages.
struct HeartbeatExchange: Sendable {
    /// What the caller must do after a reply.
    enum Step: Equatable, Sendable {
        /// Do nothing, because this node does not trust the sender of the reply.
        case ignored
        /// Send the next heartbeat after this many milliseconds, or at the usual interval if `nil`.
        case wait(Int?)
        /// Install the reply's map by calling `install`.
        case accepted
        /// Once the identity is durable, present it to peers, call `install`, and send the next heartbeat immediately.
        case newIdentity(NodeIdentity)
        /// The node must move its data aside and restart: see `NodeReplaced`.
        case replaced
    }

    /// The heartbeat interval during a recovery.
    private static let recoveryIntervalMilliseconds = 50

    let settings: NodeSettings
    let session: ControllerSession
    let clock: NodeClock
    let logger: Logger
    let copyGuard = CopyGuard()

    /// Returns the time until the next heartbeat. The controller may request more frequent heartbeats, at most one
    /// every 50 ms. It cannot request less frequent heartbeats, because it relies on them to detect failed nodes.
    static func interval(configured: UInt64, requested: Int?) -> UInt64 {
        guard let requested else { return configured }
        return min(configured, UInt64(max(50, requested)))
    }

    /// Builds a heartbeat. The caller adds the state of the links, and the node's `Holdings` if they must be sent.
    func heartbeat(from report: CoreReport) -> Heartbeat {
        let (identity, now) = (report.identity, clock.monotonicMilliseconds())
        var heartbeat = Heartbeat(
            name: settings.name, node: identity?.node ?? NodeID(0), cluster: identity?.cluster ?? 0,
            incarnation: identity?.incarnation ?? 0, boot: identity?.boot ?? 0,
            durable: session.reportedPosition(report.durablePosition), address: settings.address,
            peerAddress: settings.peerAddress,
            zone: settings.zone, mapEpoch: report.map?.epoch ?? 0, backend: settings.backend, health: report.health,
            keys: report.statistics?.backend.keys ?? 0, bytesOnDisk: report.statistics?.backend.bytesOnDisk ?? 0,
            leading: report.ledPartitions, version: settings.version, weight: settings.weight,
            level: ClusterLevel.newest,
            wallMilliseconds: clock.wallMilliseconds(), policy: settings.policy)
        heartbeat.clusterName = settings.clusterName
        (heartbeat.controlAddress, heartbeat.settingsChecksum) = (settings.controlAddress, settings.settingsChecksum)
        heartbeat.system = report.systemLeadership
        (heartbeat.dropped, heartbeat.leftBehind) = (report.map?.dropped?.map(\.id), report.leftBehind)
        if report.isServing { heartbeat.isServing = true }
        heartbeat.servedBoot = report.lastServedBoot
        heartbeat.launch = settings.launch
        if report.recoveryFence > heartbeat.mapEpoch { heartbeat.pendingFence = report.recoveryFence }
        let (conditions, corruption) = (report.storageHealth.conditions, report.storageHealth.corruption)
        heartbeat.conditions = conditions.isEmpty ? nil : conditions
        if report.isRolledBack {
            heartbeat.conditions = conditions + [HealthFinding(.rolledBack, "its data directory was rolled back")]
        }
        heartbeat.corruption = corruption == CorruptionReport() ? nil : corruption
        if !report.failedRequests.isEmpty { heartbeat.failures = report.failedRequests }
        if !report.partitionsWithSilentLeader.isEmpty { heartbeat.following = report.partitionsWithSilentLeader }
        if !report.unstablePeers.isEmpty { heartbeat.unstable = report.unstablePeers }
        if report.isShuttingDown { heartbeat.isStopping = true }
        if [.full, .readOnly].contains(report.degradation?.code) { heartbeat.isFull = true }
        heartbeat.unflushed = report.statistics.map { UInt64($0.overlayEntries) }
        heartbeat.bytesReusable = report.statistics?.backend.reportedReusableBytes
        heartbeat.bytesForMoves = report.statistics?.bytesForMoves
        heartbeat.mapChecksum = report.map.map(session.checksum)
        heartbeat.setAside = session.oldDataDirectories(now: now)
        if heartbeat.setAside != nil { heartbeat.health = report.health(oldData: heartbeat.setAside) }
        if session.beginTrafficReportIfDue(now: now) { heartbeat.traffic = report.traffic }
        copyGuard.setFlags(in: &heartbeat, hasLink: !report.connectedPeers.isEmpty)
        return heartbeat
    }

    /// Applies the controller's reply to the core. Call it within a turn of the core.
    func apply(_ reply: HeartbeatReply, to core: NodeCore) -> Step {
        let cluster = core.cluster
        if copyGuard.isCopy { return .ignored }
        if reply.isRelay == true { return reply.cluster == cluster.identity.cluster ? .accepted : .ignored }
        // Ignore a claim that this node was dropped if it comes from a controller on a node outside the map. A node
        // that was removed from the cluster can run a recovery of its own, which must not stop this node.
        if reply.isDropped == true, let controllerNode = reply.ballot?.node, cluster.map?.node(controllerNode) == nil {
            return .ignored
        }
        // Once the cluster uses an embedded controller, a reply without a ballot comes from a separate controller that
        // runs on an old copy of its data directory, made before that controller was retired.
        guard reply.ballot != nil || cluster.map?.system == nil, trusts(reply, core) else { return .ignored }
        if let ballot = reply.ballot { core.systemReplica.recordController(on: ballot.node) }
        core.peers.silentNodes = reply.silent ?? []
        // An operator's request to transfer leadership takes precedence over the backoff between transfers.
        if reply.isYielding == true { core.peers.resetBackoff() }
        if let fence = reply.fence {
            if cluster.raiseFence(to: fence) { core.replicas.stepAll(.fence(fence)) }
            // The holdings are sent only once the fence is durable, which may take hours with a full disk. The
            // controller repeats its request until it has them.
            if cluster.isFenceDurable { session.scheduleHoldings() }
            return .wait(Self.recoveryIntervalMilliseconds)
        }
        // This controller's map predates a recovery, so the node rejects it. Send the holdings, from which the
        // controller learns about the recovery.
        if let epoch = reply.mapEpoch, epoch < cluster.fence, let controllerID = reply.controller {
            session.scheduleHoldings(to: controllerID)
        }
        switch reply.verdict {
        case .welcome:
            session.recordControllerConfirmation()
            copyGuard.confirm()
            // Clear a rejection only if the controller is up to date. A controller that lost its state, or runs on an
            // old copy, does not know why this node was rejected.
            if reply.mapEpoch.map({ $0 >= cluster.map?.epoch ?? 0 }) ?? true {
                cluster.setControllerRejection(reason: nil)
                core.rollbackGuard.recordControllerConfirmation()
            }
            return .accepted
        case .refused:
            if reply.isDropped == true {
                core.recordDrop(of: reply.node, by: reply.ballot?.node, wasServing: true)
                return .wait(reply.nextMilliseconds)
            }
            if reply.isCopy == true { copyGuard.rejectAsCopy() }
            if cluster.rejectionReason != reply.reason {
                if reply.isProvisional == true {
                    logger.notice(
                        "waiting for the controller to admit this node", metadata: ["reason": "\(reply.reason)"])
                } else {
                    logger.error("the controller rejected this node", metadata: ["reason": "\(reply.reason)"])
                }
                cluster.setControllerRejection(reason: reply.reason)
                core.replicas.stepAll(.resign)
            }
            return .wait(reply.nextMilliseconds)
        case .newIdentity:
            guard !Self.holdsRecords(core) else {
                // This node's data may include the last intact replica of a partition. The node therefore keeps the
                // data, moves it aside, and restarts with an empty data directory.
                session.requireRejoin(because: reply.reason)
                return .replaced
            }
            logger.notice("node ID assigned", metadata: ["kv.node_id": "\(reply.node)", "reason": "\(reply.reason)"])
            var identity = cluster.identity
            (identity.cluster, identity.node) = (reply.cluster, reply.node)
            core.adopt(identity)
            // Clear any rejection now, because this node may have to vote in the election of an embedded controller
            // before any controller can accept it.
            if reply.ballot != nil { cluster.setControllerRejection(reason: nil) }
            return .newIdentity(identity)
        }
    }

    /// Installs the map of an accepted reply. Call it within a turn of the core.
    /// - Returns: the identity to present to the map's nodes, which a recovery may change; `nil` if the map is older
    ///   than the recovery fence.
    func install(_ map: ClusterMap, in core: NodeCore) -> NodeIdentity? {
        guard map.epoch >= core.cluster.fence else { return nil }
        core.systemReplica.prepare(for: map)
        if core.cluster.adopt(map) {
            // Clear any rejection, because the recovery has already checked this node, and no embedded controller can
            // accept the node until the node has voted in its election.
            if map.system != nil, map.epoch == core.cluster.fence { core.cluster.setControllerRejection(reason: nil) }
            core.replicas.install(map)
            core.systemReplica.install(map)
        }
        return core.cluster.identity
    }

    /// Whether the node trusts the controller that sent `reply`. A node with neither a map nor a record trusts any
    /// controller.
    private func trusts(_ reply: HeartbeatReply, _ core: NodeCore) -> Bool {
        let cluster = core.cluster
        let acceptsAnyCluster =
            reply.cluster != cluster.identity.cluster && cluster.map == nil && !Self.holdsRecords(core)
        let (isTrusted, changedReason) = session.evaluate(
            reply, cluster: acceptsAnyCluster ? 0 : cluster.identity.cluster,
            minimumEpoch: max(cluster.map?.epoch ?? 0, cluster.fence),
            now: clock.monotonicMilliseconds())
        if let changedReason { logger.warning("ignoring the controller", metadata: ["reason": "\(changedReason)"]) }
        return isTrusted
    }

    /// Whether the node stores any record, including tombstones. O(partitions).
    private static func holdsRecords(_ core: NodeCore) -> Bool {
        core.replicas.partitions.contains { core.context.storage.digest(of: $0) != PartitionDigest() }
    }
}
