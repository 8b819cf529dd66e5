import KVDocuments
import KVProtocols
import Logging

/// Screens each heartbeat with the `Recovery` and `Admission` checks, and applies their decisions.
final class Gatekeeper {
    private(set) var admission = Admission()
    private(set) var recovery = Recovery()
    private(set) var bootstrap = Bootstrap()
    private(set) var foreignProcesses = ForeignProcesses()
    private let store: StateStore
    private let monitor: NodeMonitor
    private let registry: NodeRegistry

    init(store: StateStore, monitor: NodeMonitor) {
        self.store = store
        self.monitor = monitor
        registry = NodeRegistry(store: store, monitor: monitor)
        store.setCommitVeto { [weak self] in self?.recoveryNeed?.error }
    }

    private var recoveryNeed: RecoveryNeed? { recovery.need(monitor.view) }

    /// Decides whether the heartbeat's sender is accepted as a node of the cluster.
    /// - Returns: the reply to send without processing the heartbeat any further, or `nil` if the sender is accepted
    ///   and may receive the map.
    func screen(_ heartbeat: Heartbeat, as standing: Standing, now: Int) throws(ControllerError) -> HeartbeatReply? {
        guard standing.permits(.requestAdmission) else {
            return HeartbeatReply(
                verdict: .refused, reason: "The certificate belongs to an earlier node named \(heartbeat.name).",
                cluster: store.state.cluster, node: NodeID(0))
        }
        if heartbeat.isCopy == true { return rejectCopy(heartbeat, as: standing) }
        if standing.permits(.participate), monitor.recordIfBlockageReport(heartbeat, now: now) {
            return HeartbeatReply(verdict: .welcome, cluster: store.state.cluster, node: heartbeat.node)
        }
        // A process that runs on a copy of a data directory may have published maps of its own. Such a map does not
        // show that this controller's state is outdated.
        if recoveryNeed != nil || !admission.mayBeCopy(heartbeat, monitor.view) {
            recovery.compareWithStoredState(heartbeat, as: standing, monitor.view, now: now, events: store.events)
        }
        if heartbeat.level ?? 0 < ClusterLevel.oldestRunning { return try reject(oldRelease: heartbeat, now: now) }
        if let reply = recovery.stateRequest(to: heartbeat, monitor.view) ?? restoredNodeReply(to: heartbeat) {
            return reply
        }
        if let need = recoveryNeed { return try replyWhileRecoveryIsNeeded(heartbeat, need, now: now) }
        if let map = store.clusterMap, map.hasDiverged(from: heartbeat) {
            return try reject(diverged: heartbeat, map, now: now)
        }
        let hasConfiguredInvitation: Bool = monitor.invitations.hasConfiguredInvitation(heartbeat)
        if let reason = admission.rejectionReason(
            for: heartbeat, monitor.view, hasConfiguredInvitation: hasConfiguredInvitation)
        {
            return reject(heartbeat, reason)
        }
        if let reason = monitor.invitations.rejectionReason(for: heartbeat) { return reject(heartbeat, reason) }
        bootstrap.recordContact(now: now)
        switch try admission.classify(
            heartbeat, monitor.view, hasConfiguredInvitation: hasConfiguredInvitation, now: now)
        {
        case .member: try recordAcceptedHeartbeat(heartbeat, now: now)
        case .offerAccepted(let id): try registry.register(heartbeat, id: id, now: now)
        case .needsNewID(let reason): return try offerNewID(heartbeat, reason)
        case .rejected(let reason): return reject(heartbeat, reason)
        case .copy: return rejectCopy(heartbeat, as: standing)
        case .postponed(let isOutdated, let suspendsLinks):
            var reply: HeartbeatReply = isOutdated ? rejectTemporarily(heartbeat) : MapRelay.noOpReply(heartbeat)
            if suspendsLinks { reply.suspendsLinks = true }
            return reply
        case .awaitingOtherNodes:
            var reply = HeartbeatReply(
                verdict: .refused,
                reason: "The node cannot rejoin yet: its data directory was replaced or rolled back, and too few other "
                    + "nodes have sent a heartbeat.",
                cluster: store.state.cluster, node: NodeID(0))
            reply.isProvisional = true
            return reply
        }
        if admission.admit(heartbeat, monitor.view) {
            store.events.log(
                .alarmCleared, .info, "\(heartbeat.name) is no longer rejected", node: heartbeat.name,
                code: .nodeRejected)
        }
        return nil
    }

    func requestBootstrap() -> BootstrapProgress { bootstrap.allowCreation(monitor.view, recoveryNeed: recoveryNeed) }

    func forget(_ name: String) { admission.forget(name) }

    func tick(now: Int) {
        foreignProcesses.expire(before: now - monitor.view.settings.failAfterMilliseconds, events: store.events)
    }

    private func rejectCopy(_ heartbeat: Heartbeat, as standing: Standing) -> HeartbeatReply {
        if standing.permits(.participate) {
            foreignProcesses.record(copy: heartbeat, monitor.view, events: store.events)
        }
        var reply = HeartbeatReply(
            verdict: .refused,
            reason: "Two processes are running as \(heartbeat.name), and this one uses a copy of the other's data "
                + "directory. Stop it. To use the copy instead, stop the other process and restart this one.",
            cluster: store.state.cluster, node: NodeID(0))
        reply.isCopy = true
        return reply
    }

    /// Rejects a node that a recovery has split off from this cluster. A new ID would make the sender discard writes
    /// that may exist nowhere else, so an operator must choose which side to keep.
    /// - Throws: `.conflict` if the sender has taken part in a recovery that dropped a node of this cluster. The sender
    ///   gets an error instead of a rejection, because a rejection could stop the cluster that the sender's recovery
    ///   produced.
    private func reject(diverged heartbeat: Heartbeat, _ map: ClusterMap, now: Int) throws(ControllerError)
        -> HeartbeatReply
    {
        foreignProcesses.record(diverged: heartbeat, now: now)
        let reason = "\(heartbeat.name) has continued the cluster apart from this controller. \(Advice.statusHint)"
        guard !map.containsNodeDropped(by: heartbeat) else { throw ControllerError(.conflict, reason) }
        var reply = HeartbeatReply(verdict: .refused, reason: reason, cluster: map.cluster, node: heartbeat.node)
        reply.isDropped = true
        return reply
    }

    /// Rejects a node of a release before 0.6.0.
    /// - Throws: `.unavailable` until the cluster has migrated. A rejection would stop the node, although the old nodes
    ///   may be the only ones that serve.
    private func reject(oldRelease heartbeat: Heartbeat, now: Int) throws(ControllerError) -> HeartbeatReply {
        guard store.clusterMap != nil, !monitor.view.isMigrating, recoveryNeed == nil else {
            monitor.recordOldRelease(heartbeat, now: now)
            throw ControllerError(
                .unavailable,
                "\(heartbeat.name) runs a release before 0.6.0. Stop all such nodes, and start them with the "
                    + "controller's release.")
        }
        return reject(heartbeat, Admission.olderReleaseMessage(heartbeat.name))
    }

    private func rejectTemporarily(_ heartbeat: Heartbeat) -> HeartbeatReply {
        HeartbeatReply(
            verdict: .refused,
            reason: "The node cannot rejoin yet: its data directory was rolled back, and another process may still be "
                + "running as \(heartbeat.name).",
            cluster: store.state.cluster, node: NodeID(0))
    }

    private func recordAcceptedHeartbeat(_ heartbeat: Heartbeat, now: Int) throws(ControllerError) {
        admission.withdrawOffer(to: heartbeat.name)
        try registry.recordHeartbeat(heartbeat, now: now)
    }

    /// Rejects a node, and raises an alarm once per reason.
    private func reject(_ heartbeat: Heartbeat, _ reason: String) -> HeartbeatReply {
        let isKnownName =
            monitor.view.settings.nodes.contains(heartbeat.name) || store.state.node(named: heartbeat.name) != nil
        if isKnownName, admission.reject(heartbeat, reason, now: monitor.view.now) {
            store.events.raise(
                HealthFinding(.nodeRejected, "\(heartbeat.name) was rejected: \(reason)", node: heartbeat.name))
        } else if !isKnownName, monitor.view.isFromAnotherCluster(heartbeat) {
            foreignProcesses.record(foreignNode: heartbeat, now: monitor.view.now, logger: store.events.logger)
        } else if !isKnownName {
            store.events.logger.debug("heartbeat rejected", metadata: ["reason": "\(reason)"])
        }
        return HeartbeatReply(verdict: .refused, reason: reason, cluster: store.state.cluster, node: NodeID(0))
    }

    /// Offers an unused node ID. A process that repeats its heartbeat gets the same ID.
    private func offerNewID(_ heartbeat: Heartbeat, _ reason: String) throws(ControllerError) -> HeartbeatReply {
        let id: NodeID
        if let offered = admission.offeredID(to: heartbeat) {
            id = offered
        } else {
            id = try registry.reserveID()
            admission.offer(id, to: heartbeat)
        }
        return HeartbeatReply(verdict: .newIdentity, reason: reason, cluster: store.state.cluster, node: id)
    }

    /// The reply to a heartbeat while the controller needs a recovery, and therefore must not make decisions from its
    /// stored state. The reply leaves the node as it is: an earlier rejection is repeated, and an accepted node gets no
    /// map.
    private func replyWhileRecoveryIsNeeded(_ heartbeat: Heartbeat, _ need: RecoveryNeed, now: Int)
        throws(ControllerError)
        -> HeartbeatReply
    {
        guard heartbeat.cluster != 0,
            heartbeat.cluster == store.state.cluster || monitor.view.isFromAnotherCluster(heartbeat)
        else {
            throw need.error
        }
        // Repeat an earlier rejection, because the node still has the data directory for which it was rejected.
        if let reason = admission.rejections[heartbeat.name] { return reject(heartbeat, reason) }
        if heartbeat.cluster == store.state.cluster, let record = store.state.node(named: heartbeat.name),
            !record.isRemoved,
            record.id == heartbeat.node,
            record.incarnation == heartbeat.incarnation
        {
            try recordAcceptedHeartbeat(heartbeat, now: now)
        }
        return HeartbeatReply(verdict: .welcome, cluster: store.state.cluster, node: heartbeat.node)
    }

    /// The reply to a sender that still has a node's old incarnation, after the node's data directory was restored from
    /// a copy and a recovery assigned it a new incarnation; `nil` for any other sender.
    ///
    /// The restored node receives the map, from which it takes its new incarnation. A process that still runs on the
    /// original directory has the same old incarnation, but is rejected. The recovery's fence epoch tells the two
    /// apart, because only the restored copy has stored it.
    private func restoredNodeReply(to heartbeat: Heartbeat) -> HeartbeatReply? {
        guard let record = store.state.node(named: heartbeat.name), let renewal = record.renewal,
            heartbeat.node == record.id,
            heartbeat.incarnation == renewal.incarnation
        else { return nil }
        guard let holdings = heartbeat.holdings else {
            return RecoveryRound.stateRequest(to: heartbeat, cluster: store.state.cluster, fence: 0)
        }
        guard holdings.fence >= renewal.fence else {
            return reject(
                heartbeat,
                "A copy of this data directory was restored elsewhere and now runs as \(heartbeat.name). Stop "
                    + "this process. Keep its directory until you are sure that its data is not needed.")
        }
        return HeartbeatReply(
            verdict: .welcome, cluster: store.state.cluster, node: heartbeat.node, map: store.clusterMap)
    }

    // MARK: Recovery

    func beginRecovery(_ request: RecoveryRequest) throws(ControllerError) { try recovery.begin(request, monitor.view) }

    func cancelRecovery() { recovery.abort(monitor.view) }

    func pollRecovery(random: inout any RandomNumberGenerator) throws(ControllerError) -> RecoveryDocument? {
        do throws(ControllerError) {
            switch try recovery.advance(monitor.view, admission, random: &random) {
            case .waiting: return nil
            case .dryRun(let document): return document
            case .ready(let draft):
                let document = try draft.install(in: store, random: &random)
                recovery.complete()
                admission = Admission()
                return document
            }
        } catch {
            let hasFenced: Bool = recovery.hasFenced
            cancelRecovery()
            guard hasFenced else { throw error }
            throw ControllerError(
                error.code, "The recovery had begun and is interrupted, so it must be repeated. \(error.message)")
        }
    }
}
