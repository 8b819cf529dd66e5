import KVDocuments
import KVEssentials
import KVProtocols

/// Detects that the controller's state is lost or outdated, and runs the two rounds that rebuild it from the nodes
/// (docs/maintainers/protocol.md).
///
/// The first round only collects the nodes' states. The second round *fences* the nodes: they persist a new, higher
/// epoch (the fence), and reject all older maps from then on.
struct Recovery {
    enum Progress {
        case waiting
        case dryRun(RecoveryDocument)
        /// The nodes are fenced. The caller must store the draft and call `complete`, or call `abort`.
        case ready(RecoveryDraft)
    }

    /// The first evidence that the controller's stored state is not the newest. Only a recovery clears it.
    private var conflict: RecoveryNeed?
    /// The newest heartbeat of every node, including non-members, by name.
    private var lastHeartbeats: [String: Vetting.Sender] = [:]
    /// The nodes that belong to another cluster, and the time at which this set became non-empty.
    private var foreignNodes: Set<String> = []
    private var foreignNodesSince: Int?
    /// The current round of a recovery in progress.
    private var currentRound: RecoveryRound?
    /// The reason for which the recovery alarm is currently raised.
    private var alarmReason: RecoveryNeed?
    /// The checksums of the newest maps that this process has published, oldest first.
    private var publishedChecksums: [(epoch: UInt64, checksum: UInt32)] = []
    private static let maximumPublishedChecksums = 32

    // MARK: Detection

    /// Why a recovery is needed, in which case the stored state must not be used for decisions; `nil` if none is
    /// needed.
    func need(_ view: ClusterView) -> RecoveryNeed? {
        if let currentRound, currentRound.fenceEpoch > 0 { return .inProgress }
        if view.settings.mode == .standby { return .noController }
        if let conflict { return conflict }
        // If the controller has a map and its members send heartbeats, its state is not in doubt. The foreign nodes are
        // then rejected, and no recovery is needed.
        guard !foreignNodes.isEmpty, view.clusterMap == nil || view.heartbeats.isEmpty else { return nil }
        return .unknownCluster(nodes: foreignNodes.sorted())
    }

    /// Compares a node's heartbeat with the stored state, to detect that the state is lost or outdated.
    ///
    /// If the sender's `standing` (trust level) does not permit `.reportState`, the heartbeat is not evidence. It is
    /// still recorded for a later recovery, because a lost or outdated state does not list the nodes that joined after
    /// it was saved. If the sender is a member, the other nodes' reports will confirm its membership.
    mutating func compareWithStoredState(
        _ heartbeat: Heartbeat, as standing: Standing, _ view: ClusterView, now: Int, events: EventRecorder
    ) {
        let (name, isTrusted) = (heartbeat.name, standing.permits(.reportState))
        guard isTrusted || heartbeat.mapEpoch > 0, !isNameTakenOver(heartbeat, view),
            lastHeartbeats[name] != nil || lastHeartbeats.count < ControllerSettings.maximumNodes * (isTrusted ? 2 : 1)
        else { return }
        lastHeartbeats[name] = Vetting.Sender(heartbeat: heartbeat, standing: standing, receivedAt: now)
        if isTrusted, heartbeat.cluster == view.state.cluster { detectMapConflict(of: heartbeat, view) }
        // Any evidence of an existing cluster keeps a controller without a map from creating another.
        let isForeignNode: Bool = view.isFromAnotherCluster(heartbeat) && (isTrusted || view.clusterMap == nil)
        if isForeignNode { foreignNodes.insert(name) } else { foreignNodes.remove(name) }
        foreignNodesSince = foreignNodes.isEmpty ? nil : foreignNodesSince ?? now
        updateAlarm(view, now: now, events: events)
    }

    /// Whether a process with a newer certificate is using the sender's name. Without a map, the certificate is the
    /// only sign that the name was reused.
    private func isNameTakenOver(_ heartbeat: Heartbeat, _ view: ClusterView) -> Bool {
        guard let other = lastHeartbeats[heartbeat.name],
            view.now - other.receivedAt < view.settings.failAfterMilliseconds,
            other.heartbeat.incarnation != heartbeat.incarnation
        else { return false }
        return heartbeat.certificateStart ?? .max < other.heartbeat.certificateStart ?? .min
    }

    private mutating func detectMapConflict(of heartbeat: Heartbeat, _ view: ClusterView) {
        guard conflict == nil else { return }
        let controllerEpoch = view.clusterMap?.epoch ?? 0
        if let fence = heartbeat.holdings?.fence, fence > controllerEpoch, currentRound == nil {
            conflict = .interrupted(nodes: [heartbeat.name])
        } else if heartbeat.mapEpoch > controllerEpoch {
            conflict = .outdatedDirectory(
                node: heartbeat.name, nodeEpoch: heartbeat.mapEpoch, controllerEpoch: controllerEpoch)
        } else if let map = view.clusterMap, let nodeChecksum = heartbeat.mapChecksum {
            if publishedChecksums.last?.epoch != map.epoch {
                publishedChecksums.append((map.epoch, map.checksum))
                if publishedChecksums.count > Self.maximumPublishedChecksums { publishedChecksums.removeFirst() }
            }
            let entry = publishedChecksums.last { $0.epoch == heartbeat.mapEpoch }
            if let entry, entry.checksum != nodeChecksum {
                conflict = .conflictingMap(node: heartbeat.name, epoch: heartbeat.mapEpoch)
            }
        }
    }

    /// Raises the recovery alarm once, and clears it when no recovery is needed any longer. An alarm about foreign
    /// nodes waits for one heartbeat interval, because just after a start, the first heartbeat may come from a foreign
    /// node although members are running too.
    private mutating func updateAlarm(_ view: ClusterView, now: Int, events: EventRecorder) {
        let need = need(view)
        guard need != .inProgress, need != .noController else { return }
        if let need, alarmReason == nil {
            guard conflict != nil || now - (foreignNodesSince ?? now) >= view.settings.heartbeatMilliseconds
            else { return }
            alarmReason = need
            events.raise(HealthFinding(.recoveryNeeded, need.reason))
        } else if need == nil, alarmReason != nil {
            alarmReason = nil
            events.log(.alarmCleared, .info, "The controller's state matches the nodes again", code: .recoveryNeeded)
        }
    }

    /// While a recovery is needed, the live nodes that this controller considers foreign. They still serve clients, so
    /// requests can be forwarded to them.
    func servingForeignNodes(_ view: ClusterView) -> [NodeEndpoint] {
        guard need(view) != nil else { return [] }
        let now = view.now
        return foreignNodes.sorted().compactMap { name in
            // Forward only to trusted senders, because forwarded requests carry the clients' tokens.
            guard let sender = lastHeartbeats[name], sender.standing.permits(.reportState),
                now - sender.receivedAt < view.settings.failAfterMilliseconds
            else { return nil }
            return NodeEndpoint(name: name, address: sender.heartbeat.address)
        }
    }

    /// The last heartbeat of a node that belongs to another cluster. `nil` unless a recovery is needed, because only
    /// then may the controller's state be the cause of the mismatch.
    func foreignHeartbeat(_ name: String, _ view: ClusterView) -> (heartbeat: Heartbeat, at: Int)? {
        need(view) != nil && foreignNodes.contains(name)
            ? lastHeartbeats[name].map { ($0.heartbeat, $0.receivedAt) } : nil
    }

    /// Why `kv recover` is needed; empty when it isn't.
    func reasons(_ view: ClusterView, _ admission: Admission) -> [String] {
        need(view).map { [$0.reason] } ?? admission.recoveryReasons(view)
    }

    /// A health note that lists the non-members whose newer maps would make a recovery necessary if they were members.
    func notes(_ view: ClusterView) -> [String] {
        guard need(view) == nil, let map = view.clusterMap else { return [] }
        let names: [String] = senders(of: view.state.cluster, view).filter {
            $0.standing == .unknown && $0.heartbeat.mapEpoch > map.epoch && !map.hasDiverged(from: $0.heartbeat)
        }.prefix(8).map(\.heartbeat.name)
        guard !names.isEmpty else { return [] }
        return [
            "Nodes that are not members report a newer cluster map, and are ignored: \(names.joined(separator: ", ")). "
                + "Stop them. Only if the controller's state was restored from a copy, run kv recover"
        ]
    }

    // MARK: Rounds

    mutating func begin(_ request: RecoveryRequest, _ view: ClusterView) throws(ControllerError) {
        guard currentRound == nil else { throw ControllerError(.conflict, "A recovery is already in progress.") }
        currentRound = RecoveryRound(
            request: request, cluster: try clusterToRecover(request, view), fenceEpoch: 0, startedAt: view.now)
    }

    /// Records the node's response to the current round if the heartbeat carries one. If the node has not responded
    /// yet, returns a reply that requests its state.
    mutating func stateRequest(to heartbeat: Heartbeat, _ view: ClusterView) -> HeartbeatReply? {
        guard let sender = lastHeartbeats[heartbeat.name], !isNameTakenOver(heartbeat, view) else { return nil }
        return currentRound?.stateRequest(to: heartbeat, as: sender.standing, view)
    }

    /// Evaluates the current round if it is over. The caller must call `abort` after an error.
    mutating func advance(_ view: ClusterView, _ admission: Admission, random: inout any RandomNumberGenerator)
        throws(ControllerError) -> Progress
    {
        guard let round = currentRound else { throw ControllerError(.conflict, "No recovery is in progress.") }
        guard round.isFinished(senderNames: senderNames(ofCluster: round.cluster, view), view) else { return .waiting }
        let vetting = Vetting(
            // Include every node that was up when the round began. A node that claims data must not drop out of the
            // plan because its heartbeats stop during the round.
            round, senders: senders(of: round.cluster, view, upAt: round.startedAt),
            controllerMap: view.state.cluster == round.cluster ? view.clusterMap : nil)
        try validateResponders(round, vetting, view)
        var draft = try RecoveryDrafter(view: view, isRecoveryNeeded: !reasons(view, admission).isEmpty).draft(
            round, vetting, random: &random)
        let emptyNodeNames: [String] = senderNames(ofCluster: 0, view)
        for (index, node) in draft.document.nodes.enumerated() {
            draft.document.nodes[index].address = vetting.map?.node(named: node.name)?.address
            guard node.state == .silent else { continue }
            if emptyNodeNames.contains(node.name) { draft.document.nodes[index].empty = true }
            if round.failedNodes.contains(node.name) { draft.document.nodes[index].failed = true }
        }
        try requireNoFullNodeIsDropped(by: draft, round, view)
        let advice = PlanAdvice(draft.document, round.request)
        if round.request.isDryRun {
            currentRound = nil
            draft.document.advice = advice.stepsBeforeRecovery()
            return .dryRun(draft.document)
        }
        try vetting.requireDecisions(round.request)
        try draft.check(round.request)
        guard round.fenceEpoch > 0 else {
            // The fence is so far above the highest reported epoch that no existing epoch comes close to it, not even
            // an epoch that no node reported.
            let epoch = draft.highestCounter + 1_000_000 * UInt64.random(in: 1...1_000_000, using: &random)
            currentRound = RecoveryRound(
                request: round.request, cluster: round.cluster, fenceEpoch: epoch, startedAt: view.now)
            return .waiting
        }
        guard draft.highestCounter <= round.fenceEpoch else {
            throw ControllerError(.conflict, "Another recovery is in progress.")
        }
        draft.document.advice = advice.stepsAfterRecovery(
            Advice(view: view, map: draft.map, runningNodes: vetting.trustedResponses.values.map(\.heartbeat.node)))
        return .ready(draft)
    }

    /// A node with a full disk may be unable to persist the fence, and then does not respond. Its data is intact.
    private func requireNoFullNodeIsDropped(by draft: RecoveryDraft, _ round: RecoveryRound, _ view: ClusterView)
        throws(ControllerError)
    {
        let names: [String] = senders(of: round.cluster, view).map(\.heartbeat).filter { heartbeat in
            heartbeat.isFull == true && heartbeat.health.ok && !round.request.excluded.contains(heartbeat.name)
                && draft.formerNodes.contains { $0.id == heartbeat.node }
        }.map(\.name)
        guard !names.isEmpty else { return }
        throw ControllerError(
            .conflict,
            "Cannot recover: the data of \(Wording.list(names)) is intact, but on a disk that is full or read-only. Free "
                + "some space or repair the disk, then retry. To give up that data, stop the node.")
    }

    /// Whether the nodes have been instructed to reject older maps. A failed recovery does not undo the fence.
    var hasFenced: Bool { currentRound?.fenceEpoch ?? 0 > 0 }

    /// Ends the current round. Fenced nodes reject older maps, so aborting the second round makes another recovery
    /// necessary.
    mutating func abort(_ view: ClusterView) {
        if let currentRound, currentRound.fenceEpoch > 0, conflict == nil {
            conflict = .interrupted(nodes: senderNames(ofCluster: currentRound.cluster, view))
        }
        currentRound = nil
    }

    mutating func complete() {
        (currentRound, conflict, alarmReason, foreignNodes, foreignNodesSince, publishedChecksums) = (
            nil, nil, nil, [], nil, []
        )
    }

    /// The nodes that send heartbeats and claim to belong to the cluster, in order of their names.
    private func senders(of cluster: UInt64, _ view: ClusterView, upAt time: Int? = nil) -> [Vetting.Sender] {
        lastHeartbeats.values.filter {
            $0.heartbeat.cluster == cluster && (time ?? view.now) - $0.receivedAt < view.settings.failAfterMilliseconds
        }.sorted { $0.heartbeat.name < $1.heartbeat.name }
    }

    private func senderNames(ofCluster cluster: UInt64, _ view: ClusterView) -> [String] {
        senders(of: cluster, view).map(\.heartbeat.name)
    }

    /// The cluster ID of the stored state. If the nodes belong to a cluster that the stored state does not describe,
    /// the ID of the cluster to which most nodes belong.
    private func clusterToRecover(_ request: RecoveryRequest, _ view: ClusterView) throws(ControllerError) -> UInt64 {
        guard case .unknownCluster? = need(view) else { return view.state.cluster }
        let notExcluded: Set<String> = foreignNodes.subtracting(request.excluded)
        let foreignNames: Set<String> = notExcluded.isEmpty ? foreignNodes : notExcluded
        let trustedForeignNames: Set<String> = foreignNames.filter {
            request.included.contains($0) || lastHeartbeats[$0]?.standing.permits(.reportState) == true
        }
        let namesByCluster = Dictionary(grouping: trustedForeignNames.isEmpty ? foreignNames : trustedForeignNames) {
            lastHeartbeats[$0]?.heartbeat.cluster ?? 0
        }
        guard let largestCluster = namesByCluster.max(by: { ($0.value.count, $0.key) < ($1.value.count, $1.key) }),
            largestCluster.key != 0
        else {
            throw ControllerError(
                .notReady, "Cannot recover: no node with data has sent a heartbeat yet. Start one that has its data.")
        }
        return largestCluster.key
    }

    private func validateResponders(_ round: RecoveryRound, _ vetting: Vetting, _ view: ClusterView)
        throws(ControllerError)
    {
        let (responses, request) = (vetting.trustedResponses, round.request)
        let olderReleaseNodes: [String] = senders(of: round.cluster, view).filter {
            $0.standing.permits(.reportState) && $0.heartbeat.level ?? 0 < ClusterLevel.oldestRunning
        }.map(\.heartbeat.name)
        guard olderReleaseNodes.isEmpty else {
            throw ControllerError(
                .conflict,
                "Cannot recover while nodes run an older release: \(olderReleaseNodes.joined(separator: ", ")). Stop them all, "
                    + "start them with this release, and retry.")
        }
        for name in request.restored + request.included where round.responses[name] == nil {
            guard !round.failedNodes.contains(name) else {
                throw ControllerError(
                    .conflict, "The storage of \(name) has failed. Repair it, or name the node with --exclude instead.")
            }
            throw ControllerError(
                .unknownNode, "No node named \(name) responded. Check the name and that the node is running.")
        }
        for name in request.excluded where lastHeartbeats[name] == nil && vetting.map?.node(named: name) == nil {
            throw ControllerError(.unknownNode, "No node named \(name) is known. Check the name after --exclude.")
        }
        guard !responses.isEmpty else {
            try vetting.requireDecisions(request)
            guard round.failedNodes.isEmpty else {
                throw ControllerError(
                    .conflict,
                    "Cannot recover: no member with working storage responded. \(Advice.statusHint).")
            }
            guard round.responses.isEmpty else {
                throw ControllerError(
                    .conflict, "Cannot recover: every node that responded is excluded. Start a member with its data.")
            }
            throw ControllerError(
                .notReady,
                "Cannot recover: no node responded. Check that the nodes are running. If another controller is "
                    + "running, stop it and retry after 5 seconds."
            )
        }
        let ordered = responses.values.sorted {
            ($0.heartbeat.node, $0.heartbeat.name) < ($1.heartbeat.node, $1.heartbeat.name)
        }
        for (one, next) in zip(ordered, ordered.dropFirst()) where one.heartbeat.node == next.heartbeat.node {
            throw ControllerError(
                .conflict,
                "Cannot recover: two controllers assigned the same node ID to \(one.heartbeat.name) and "
                    + "\(next.heartbeat.name). Stop the node with less data, move its data directory away, and retry.")
        }
    }

    func checkInvariants() -> [String] {
        var violations = foreignNodes.filter { lastHeartbeats[$0] == nil }.sorted().map {
            "foreign node \($0) has no heartbeat"
        }
        if let currentRound,
            currentRound.responses.values.contains(where: { $0.holdings.fence < currentRound.fenceEpoch })
        {
            violations.append("a recovery counts the response of a node that is not fenced")
        }
        return violations
    }
}
