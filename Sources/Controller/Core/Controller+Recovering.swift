package import KVDocuments
import KVPlacement
import KVProtocols

/// `POST /recover`: the controller learns the cluster from its nodes, as described in docs/protocol.md.
extension Controller {
    /// The size of the gap in node numbers, so that members that return later can't meet numbers given in the meantime.
    private static let numbersLeftOut: UInt32 = 100_000

    /// Asks all nodes what they hold and, unless it is a rehearsal, continues from there with a map newer than any node
    /// knows. Takes a few heartbeats, and some seconds more when nodes are silent. An interrupted recovery has changed
    /// nothing but the nodes' fences, and can be repeated.
    /// - Throws: `ControllerError`: `.conflict` when no recovery is needed, a node runs an old program, or data may be
    ///   lost and nobody has accepted that; `.unknownNode`; `.unavailable`.
    package func recover(_ request: RecoveryRequest) async throws(ControllerError) -> RecoveryDocument {
        guard recovery.inquiry == nil else { throw ControllerError(.conflict, "A recovery is under way already.") }
        defer { recovery.inquiry = nil }
        let cluster = try clusterToRecover()
        let first = try draft(of: cluster, from: try await inquire(cluster, fence: 0), epoch: 0, request)
        guard !request.isRehearsal else { return first.answer }
        try check(first.answer, request)
        // The distance is so large that not even a forgotten epoch comes close.
        let epoch = first.highest + 1_000_000 * UInt64.random(in: 1...1_000_000)
        do throws(ControllerError) {
            let second = try draft(of: cluster, from: try await inquire(cluster, fence: epoch), epoch: epoch, request)
            try check(second.answer, request)
            guard second.highest <= epoch else { throw ControllerError(.conflict, "Another recovery is under way.") }
            return try goOn(from: second)
        } catch {
            recovery.conflict = recovery.conflict ?? .unfinished(nodes: citizens(of: cluster))
            throw error
        }
    }

    /// The folder's own cluster, or the one to which most nodes belong when the folder doesn't know theirs.
    private func clusterToRecover() throws(ControllerError) -> UInt64 {
        guard case .unknownCluster? = recoveryNeed else { return state.cluster }
        let votes = Dictionary(grouping: recovery.strangers) { recovery.heard[$0]?.heartbeat.cluster ?? 0 }
        guard let most = votes.max(by: { ($0.value.count, $0.key) < ($1.value.count, $1.key) }), most.key != 0 else {
            throw ControllerError(
                .notReady, "Cannot recover: no node with data has sent a heartbeat yet. Start the nodes.")
        }
        return most.key
    }

    /// The map that would follow from the answers.
    struct RecoveryDraft {
        var answer: RecoveryDocument
        var map: ClusterMap
        var records: [NodeRecord]
        var former: [FormerNode]
        var policy: ReplicationPolicy?
        var highest: UInt64
        var highestNode: UInt32
    }

    private func draft(
        of cluster: UInt64, from answers: [String: Inquiry.Answer], epoch: UInt64, _ request: RecoveryRequest
    ) throws(ControllerError) -> RecoveryDraft {
        try checkWhoAnswered(of: cluster, answers, request)
        var maps = answers.values.compactMap(\.holdings.map)
        if let own = clusterMap, state.cluster == cluster { maps.append(own) }
        guard let newest = maps.max(by: { $0.epoch < $1.epoch }) else {
            throw ControllerError(
                .notReady,
                "Cannot recover: none of the nodes that responded has a cluster map. Start the nodes that are "
                    + "down.")
        }
        let ordered = answers.sorted { $0.value.heartbeat.node < $1.value.heartbeat.node }.map(\.value)
        let putBack = Set(
            ordered.filter { answer in
                answer.isOlderThanKnown || request.restored.contains(answer.heartbeat.name)
                    || maps.contains { Controller.remembers($0, newer: answer.heartbeat) }
            }.map(\.heartbeat.node))
        let plan = RecoveryPlan(
            epoch: epoch, maps: maps,
            witnesses: ordered.map { answer in
                RecoveryPlan.Witness(
                    node: PlacementNode(
                        id: answer.heartbeat.node, zone: answer.heartbeat.zone,
                        // A node that has left the cluster only supplies its remaining data.
                        accepts: newest.node(answer.heartbeat.node)?.isDraining == false,
                        weight: answer.heartbeat.weight ?? PlacementNode.standardWeight),
                    isPutBack: putBack.contains(answer.heartbeat.node), holdings: answer.holdings)
            })
        let silent = newest.nodes.filter { node in !ordered.contains { $0.heartbeat.node == node.id } }
        // Where data may be lost, silent nodes return as new members, because the others have gone on without them.
        let kept = plan.incomplete.isEmpty ? silent : []
        let holders = Set(plan.partitions.flatMap(\.everyone))
        let records =
            ordered.map { answer in
                let node = answer.heartbeat.node
                var record = self.record(
                    of: answer, in: newest, cluster: cluster, isPutBack: putBack.contains(node), epoch)
                record.isRemoved = newest.node(node) == nil && !holders.contains(node)
                return record
            } + kept.map { NodeRecord($0) }
        var map = newest
        map.epoch = epoch
        map.level = max(maps.map(\.level).max() ?? 0, ClusterLevel.quorums)
        map.partitions = plan.partitions
        map.nodes = records.filter { !$0.isRemoved }.map(\.info).sorted { $0.id < $1.id }
        let numbers =
            maps.flatMap { $0.nodes.map(\.id) + $0.partitions.flatMap(\.everyone) } + ordered.map(\.heartbeat.node)
        return RecoveryDraft(
            answer: RecoveryDocument(
                cluster: map.name, done: false, needed: !recoveryReasons().isEmpty || !putBack.isEmpty,
                level: map.level,
                nodes: ordered.map { answer in
                    RecoveryDocument.Node(
                        name: answer.heartbeat.name,
                        state: putBack.contains(answer.heartbeat.node) ? .putBack : .answered,
                        mapEpoch: answer.heartbeat.mapEpoch, keys: answer.heartbeat.keys)
                } + silent.map { RecoveryDocument.Node(name: $0.name, state: .silent) },
                partitions: map.partitions.count, incomplete: plan.incomplete,
                mustBeOff: plan.absent.map { id in maps.lazy.compactMap { $0.node(id)?.name }.first ?? name(of: id) }),
            map: map, records: records,
            former: silent.filter { _ in kept.isEmpty }.map { FormerNode(id: $0.id, name: $0.name) },
            policy: (cluster == state.cluster ? state.policy : nil) ?? policySaid(in: newest),
            highest: ordered.map(\.holdings.highest).reduce(maps.map(\.epoch).max() ?? 0, max),
            highestNode: numbers.map(\.rawValue).max() ?? 0)
    }

    /// The policy that a person must have set with `kv policy`, when the controller's own record of it is lost:
    /// otherwise the map would have the policy of the configuration file. Before level 6 the map has the policy with
    /// which the cluster was created.
    private func policySaid(in map: ClusterMap) -> ReplicationPolicy? {
        map.level >= ClusterLevel.quorums && map.policy != settings.policy ? map.policy : nil
    }

    private func checkWhoAnswered(
        of cluster: UInt64, _ answers: [String: Inquiry.Answer], _ request: RecoveryRequest
    ) throws(ControllerError) {
        let old = citizens(of: cluster).filter { recovery.heard[$0]?.heartbeat.level ?? 0 < ClusterLevel.quorums }
        guard old.isEmpty else {
            throw ControllerError(
                .conflict,
                "Cannot recover while nodes run an older release: \(old.joined(separator: ", ")). Restart them "
                    + "with this release, one at a time, then retry.")
        }
        for name in request.restored where answers[name] == nil {
            throw ControllerError(
                .unknownNode, "No node named \(name) responded. Check the name and that the node is running.")
        }
        guard !answers.isEmpty else {
            throw ControllerError(
                .notReady,
                "Cannot recover: no node responded. Check that the nodes are running. If another controller is "
                    + "running, stop it and retry after 5 seconds."
            )
        }
        let ordered = answers.values.sorted { $0.heartbeat.node < $1.heartbeat.node }
        for (one, next) in zip(ordered, ordered.dropFirst()) where one.heartbeat.node == next.heartbeat.node {
            throw ControllerError(
                .conflict,
                "Cannot recover: two controllers assigned the same node ID to \(one.heartbeat.name) and "
                    + "\(next.heartbeat.name). Stop the node with less data, move its data directory away, and retry.")
        }
    }

    /// Whether the map dates from when the node's folder was newer than it is now.
    private static func remembers(_ map: ClusterMap, newer heartbeat: Heartbeat) -> Bool {
        guard let known = map.node(heartbeat.node) else { return false }
        return known.incarnation != heartbeat.incarnation || known.boot > heartbeat.boot
    }

    private func record(
        of answer: Inquiry.Answer, in map: ClusterMap, cluster: UInt64, isPutBack: Bool, _ epoch: UInt64
    ) -> NodeRecord {
        let heartbeat = answer.heartbeat
        var record = NodeRecord(heartbeat, id: heartbeat.node)
        let known = cluster == state.cluster ? state.node(named: heartbeat.name) : nil
        if let known, known.id == heartbeat.node {
            (record.retired, record.isRemoving) = (known.retired, known.isRemoving)
        }
        record.isDraining = map.node(heartbeat.node)?.isDraining ?? false
        if isPutBack {
            record.renewal = NodeRecord.Renewal(incarnation: heartbeat.incarnation, fence: epoch)
            record.incarnation = UInt64.random(in: 1...UInt64.max)
        }
        return record
    }

    private func check(_ answer: RecoveryDocument, _ request: RecoveryRequest) throws(ControllerError) {
        guard answer.needed || !answer.incomplete.isEmpty else {
            throw ControllerError(.conflict, "No recovery is needed: the controller's state matches all nodes.")
        }
        guard request.acceptsLoss || answer.incomplete.isEmpty else {
            let off =
                answer.mustBeOff.isEmpty
                ? ""
                : " \(answer.mustBeOff.joined(separator: ", ")) must be stopped, and can only rejoin without "
                    + "data."
            throw ControllerError(
                .conflict,
                "The remaining replicas of \(Controller.partitions(answer.incomplete.count)) may lack the "
                    + "latest writes. Start the nodes that are down, or accept the loss with kv recover --yes "
                    + "--accept-loss.\(off)")
        }
    }

    /// Stores and publishes the recovered state. From here on the cluster works normally.
    private func goOn(from draft: RecoveryDraft) throws(ControllerError) -> RecoveryDocument {
        var next = ControllerState(cluster: draft.map.cluster, name: draft.map.name)
        next.nodes = draft.records
        next.former = draft.former
        next.policy = draft.policy
        next.nextNode =
            max(draft.highestNode, state.nextNode) + Controller.numbersLeftOut + UInt32.random(in: 0...1_000_000)
        do {
            try store.save(next, map: draft.map)
        } catch {
            throw ControllerError(.unavailable, "The controller can't store what it found: \(error)")
        }
        (state, clusterMap) = (next, draft.map)
        begin(now: clock.monotonic())
        log(
            .alarmCleared, .warning,
            "The cluster was recovered from \(draft.records.count) nodes"
                + (draft.answer.incomplete.isEmpty
                    ? "; no acknowledged writes were lost"
                    : "; the latest writes to \(Controller.partitions(draft.answer.incomplete.count)) may be lost"))
        var answer = draft.answer
        answer.done = true
        return answer
    }

    /// Discards all earlier judgements.
    private func begin(now: Int) {
        for node in reports.keys { forget(node) }
        var detector = FailureDetector(limits: self.detector.limits)
        for record in state.members { detector.watch(record.id, now: now) }
        self.detector = detector
        alarm = LossAlarm()
        planner = MovePlanner(limit: settings.movesInFlight, limitPerNode: settings.movesPerNode)
        (reports, offers, contenders, refusals) = ([:], [:], [:], [:])
        (idlePlan, speed, isDirty, lastSaved) = (nil, MoveSpeed(), false, now)
        verdictMemory = VerdictMemory(settings, map: clusterMap, now: now)
        recovery.forgetConflicts()
    }
}
