import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols

/// Builds the document of `GET /health`.
struct HealthReport {
    let view: ClusterView
    /// The current time, in milliseconds since 1970.
    let wallMilliseconds: Int
    let plannedChanges: PlannedChanges
    let assessment: Assessment
    let admission: Admission
    let bootstrap: Bootstrap
    let foreignProcesses: ForeignProcesses
    let recovery: Recovery
    let massFailureAlarm: MassFailureAlarm
    let spaceShortage: SpaceShortage
    let clockMonitor: ClockMonitor
    let hostProblems: HostProblems
    /// Why the controller cannot save its state; `nil` if it can.
    let storageFailure: String?
    let otherNotes: [String]

    func document(_ nodes: [NodeDocument], _ partitions: PartitionCountsDocument) -> HealthDocument {
        let live = view.state.members.count {
            view.detector.isLive($0.id) && view.heartbeats[$0.id]?.isStopping != true
        }
        let unavailable = assessment.partitions.count { !$0.health.hasQuorum }
        let reasons = reasons(nodes, unavailable: unavailable)
        let verdict: HealthDocument.Verdict =
            if recovery.need(view) != nil && view.settings.mode != .standby || unavailable > 0
                || !view.droppedNodes.isEmpty
            {
                .failed
            } else if view.clusterMap == nil {
                .starting
            } else if !reasons.isEmpty {
                .degraded
            } else {
                plannedChanges.isStarting(assessment) ? .starting : .ok
            }
        var health = HealthDocument(
            verdict: verdict, findings: reasons, notes: notes(),
            cluster: view.state.name,
            mapEpoch: view.clusterMap?.epoch ?? 0,
            nodes: HealthDocument.Nodes(up: live, down: nodes.count - live, total: nodes.count),
            partitions: partitions,
            alarm: massFailureAlarm.isRaised ? massFailureAlarm.failedNodes.map(view.name) : nil,
            storable: storageFailure == nil, recoveryNeeded: reasons.contains { $0.code == .recoveryNeeded })
        if verdict == .ok { health.stopObstacle = RolloutCheck.obstacle(toStoppingAnyNode: view) }
        let lost: [Int] = RestoreReport.unrestoredPartitions(view.state.lost, wall: wallMilliseconds)
        if let wall = view.state.lost?.wall, !lost.isEmpty { health.lost = LossDocument(partitions: lost, at: wall) }
        let steps: [AdviceDocument] = StatusAdvice(
            view: view, loss: health.lost, reasons: reasons, admission: admission,
            alarmedNodes: health.alarm ?? [],
            split: splitReport
        ).steps()
        health.advice = steps.isEmpty ? nil : steps
        health.waitingForSpace = ShortageDocument(spaceShortage, view)
        health.conditions = conditionDocuments()
        if SystemReport(view: view).isMoving(plannedChanges.healthHistory) { health.controllerMoving = true }
        health.controllerNodes = view.clusterMap?.system?.members.compactMap { view.clusterMap?.node($0)?.name }
            .sorted()
        health.clusterID = view.clusterMap.map { String($0.cluster) }
        health.policy = view.clusterMap.map { PolicyStatus(view: view).document(of: $0, alarm: massFailureAlarm) }
        (health.unavailable, health.redundancy) = (assessment.unavailable, assessment.redundancy)
        return health
    }

    private var splitReport: SplitClusterReport {
        SplitClusterReport(view: view, divergedNames: foreignProcesses.divergedNames(view))
    }

    private var failureReport: FailureReport {
        FailureReport(view: view, assessment: assessment, isRereplicationPaused: massFailureAlarm.isRaised)
    }

    private func reasons(_ nodes: [NodeDocument], unavailable: Int) -> [HealthFinding] {
        var reasons = splitReport.reasons() + SystemReport(view: view).reasons()
        // A standby, which reports the status while no controller is active, does not call for a recovery. It cannot
        // know whether the missing nodes will return.
        if view.settings.mode != .standby {
            reasons += recovery.reasons(view, admission).map { HealthFinding(.recoveryNeeded, $0) }
        }
        if let storageFailure {
            reasons.append(
                HealthFinding(.controllerStorageFailed, "The controller cannot save its state: \(storageFailure)"))
        }
        reasons += hostProblems.reasons + foreignProcesses.reasons + ZoneReport(view: view).reasons()
        if view.clusterMap == nil, recovery.need(view) == nil, let obstacle = bootstrap.obstacle(view) {
            reasons.append(HealthFinding(.nodeWaiting, obstacle))
        }
        if let outage = failureReport.outage() { reasons.append(outage) }
        if let failing = assessment.observedFailures.reason(view) { reasons.append(failing) }
        if massFailureAlarm.isRaised {
            // Only an active controller can accept an acknowledgement.
            let message =
                "\(massFailureAlarm.failedNodes.map(view.name).joined(separator: ", ")) failed together. Re-replication is paused"
                + (view.settings.mode == .standby ? "" : " until they return or you acknowledge the alarm (kv alarm)")
            reasons.append(HealthFinding(.massFailure, message))
        }
        reasons += nodes.compactMap(problem)
        let leaderless = assessment.partitions.count(where: \.hasLostLeader)
        if leaderless > unavailable {
            reasons.append(HealthFinding(.noLeader, "Partitions without a leader: \(leaderless)"))
        }
        let underReplicated = assessment.partitions.count(where: \.hasLostReplica)
        if underReplicated > 0 {
            let message =
                "\(Wording.partitions(underReplicated)) \(underReplicated == 1 ? "is" : "are") under-replicated"
            // The partition summary counts a partition that is both leaderless and under-replicated only as leaderless.
            let both: Int = assessment.partitions.count { $0.hasLostReplica && $0.state == .leaderless }
            reasons.append(
                HealthFinding(.underReplicated, message + (both == 0 ? "" : ", including \(both) leaderless")))
        }
        if let shortageDocument = ShortageDocument(spaceShortage, view) {
            reasons.append(HealthFinding(.waitingForSpace, shortageDocument.message("must wait")))
        }
        reasons += (linkReasons() + unstableLinkReasons()).map { HealthFinding(.linkDown, $0) }
        return reasons + clockMonitor.skewReasons(view).map { HealthFinding(.clockSkew, $0) }
    }

    private func problem(of node: NodeDocument) -> HealthFinding? {
        if plannedChanges.isLeaving(NodeID(node.id)) { return nil }
        if node.state == .waiting, plannedChanges.isBeingAdded(node.name) { return nil }
        let codes: [NodeDocument.State: ReasonCode] = [
            .failed: .nodeFailed, .down: .nodeDown, .degraded: .nodeDegraded, .waiting: .nodeWaiting,
        ]
        guard let code = admission.rejections.displayedReason(node.name) == nil ? codes[node.state] : .nodeRejected
        else {
            guard view.heartbeats[NodeID(node.id)]?.isStopping == true else { return nil }
            return HealthFinding(.nodeDown, "\(node.name) is stopping", node: node.name)
        }
        return HealthFinding(
            code, "\(node.name) is \(node.state)" + (node.reasons.first.map { ": \($0)" } ?? ""), node: node.name)
    }

    private func conditionDocuments() -> [HealthFinding]? {
        let documents = view.state.members.flatMap { node in
            view.conditions(of: node.id).map { $0.about(node.name) }
        }
        return documents.isEmpty ? nil : documents
    }

    /// Lists the live nodes that can't reach each other, with the addresses they try, in as few sentences as possible.
    /// For example, a machine with a closed port gets one sentence, not one for each of its peers.
    private func linkReasons() -> [String] {
        guard let map = view.clusterMap else { return [] }
        var downLinks = view.downLinks()
        var reasons: [String] = []
        while !downLinks.isEmpty {
            let worstTarget = Dictionary(grouping: downLinks, by: \.to).max(by: Self.hasFewerLinks)
            let worstSource = Dictionary(grouping: downLinks, by: \.from).max(by: Self.hasFewerLinks)
            guard let worstTarget, let worstSource else { break }
            let groupsByTarget = worstTarget.value.count >= worstSource.value.count
            let links = groupsByTarget ? worstTarget.value : worstSource.value
            let from = groupsByTarget ? links.map(\.from) : [worstSource.key]
            let to = groupsByTarget ? [worstTarget.key] : links.map(\.to)
            let addresses = to.compactMap(map.node).map { "\($0.name) at \($0.peerAddress)" }
            reasons.append(
                "\(Wording.list(from.map(view.name))) cannot connect to \(Wording.list(addresses)). Allow peer "
                    + "traffic to \(to.count == 1 ? "that address" : "those addresses"), correct peer_advertise, or "
                    + "check the MTU")
            downLinks.removeAll { groupsByTarget ? $0.to == worstTarget.key : $0.from == worstSource.key }
        }
        return reasons
    }

    /// One sentence for each node with unstable links. Each link is listed once, under whichever of its two nodes has
    /// more unstable links.
    private func unstableLinkReasons() -> [String] {
        view.state.members.compactMap { node in
            let unstablePeers: [NodeID] = view.unstablePeers(of: node.id)
            let peers: [NodeID] = unstablePeers.filter {
                (view.unstablePeers(of: $0).count, node.id) < (unstablePeers.count, $0)
            }
            guard !peers.isEmpty else { return nil }
            return "\(node.name) keeps losing its connection to \(Wording.list(peers.map(view.name))). Check for lost "
                + "packets, a wrong MTU or an overloaded machine"
        }
    }

    private static func hasFewerLinks(
        _ one: (key: NodeID, value: [PeerLink]), _ other: (key: NodeID, value: [PeerLink])
    ) -> Bool { (one.value.count, other.key) < (other.value.count, one.key) }

    // MARK: Notes

    private func notes() -> [String] {
        [
            StandbyReport(view)?.notes ?? [], splitReport.notes(), failureReport.notes(),
            plannedChanges.changeNotes(assessment),
            UpgradeStatus(view: view).notes(),
            PolicyStatus(view: view).notes(alarm: massFailureAlarm),
            SystemReport(view: view).notes(), BackendChanges.notes(view), foreignProcesses.notes,
            ZoneReport(view: view).notes(assessment),
            ConfigurationReport(view: view).notes(), oldDataNotes(), certificateNotes(), hostNotes(), otherNotes,
        ].flatMap { $0 }
    }

    /// The notes that the processes report about their machines.
    private func hostNotes() -> [String] {
        let live: [NodeRecord] = view.state.members.filter { view.detector.isLive($0.id) }
        return hostProblems.notes.map { "The controller \($0)" }
            + live.flatMap { node in (view.heartbeats[node.id]?.notes ?? []).map { "\(node.name) \($0)" } }
    }

    /// Notes about old data that nodes have moved aside, and that an operator may delete.
    private func oldDataNotes() -> [String] {
        view.state.members.compactMap { member in
            guard let directories = view.heartbeats[member.id]?.setAside, !directories.isEmpty else { return nil }
            return
                "\(member.name) keeps its previous data in \(directories.joined(separator: ", ")). Delete it after "
                + "you have verified that no data is missing"
        }
    }

    /// Notes about the certificates that expire within a month.
    private func certificateNotes() -> [String] {
        let now = wallMilliseconds / 1_000
        return view.state.members.compactMap { member in
            guard let expiry = view.heartbeats[member.id]?.certificateEnd.flatMap({ Int(exactly: $0) }),
                expiry < now + 30 * 86_400
            else { return nil }
            let day = ControllerClock.iso8601Text(
                ofWallMilliseconds: min(expiry, Int(CounterRange.maximumUnixSeconds)) * 1_000
            ).prefix(10)
            return
                "The certificate of \(member.name) \(expiry < now ? "expired" : "expires") on \(day). Run kv "
                + "security init and copy the new files to its machine. The node reloads them automatically"
        }
    }
}
