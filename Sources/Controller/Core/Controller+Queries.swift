package import KVDocuments
import KVPlacement
import KVProtocols

extension Controller {
    /// The state of the cluster in one word, with reasons. O(partitions).
    package func health() -> HealthDocument { health(nodes().nodes, partitions().summary) }

    /// What the web page shows, all of the same moment. O(partitions).
    package func snapshot() -> StateDocument {
        let (nodes, partitions) = (nodes(), partitions())
        return StateDocument(
            health: health(nodes.nodes, partitions.summary), nodes: nodes, partitions: partitions)
    }

    private func health(_ nodes: [NodeDocument], _ partitions: PartitionCountsDocument) -> HealthDocument {
        let live = state.members.count { detector.isLive($0.id) && reports[$0.id]?.isStopping != true }
        let unavailable = partitionsWithoutQuorum()
        var reasons: [String] = []
        let recoveryReasons = recoveryReasons()
        reasons += recoveryReasons
        if let storageFailure { reasons.append("The controller can't store its state: \(storageFailure)") }
        if let diskProblem { reasons.append(diskProblem) }
        if let tokenProblem { reasons.append(tokenProblem) }
        if unavailable > 0 {
            reasons.append(
                "\(unavailable) partitions have too few live members to serve: start the nodes that are down. If they are gone for "
                    + "good, go on with what is left: kv recover")
        }
        if alarm.isRaised {
            let names = alarm.nodes.map(name).joined(separator: ", ")
            reasons.append(
                "\(names) were lost at once: nothing is moved until they are back or the alarm is acknowledged")
        }
        let hasProblem = { (node: NodeDocument) in
            if node.state == .down, self.isRestarting(NodeID(node.id)) { return false }
            if node.state == .waiting, self.isBeingAdded(node.name) { return false }
            return [.failed, .down, .degraded, .waiting].contains(node.state) || self.refusals[node.name] != nil
        }
        for node in nodes where hasProblem(node) {
            reasons.append("\(node.name) is \(node.state.rawValue)" + (node.reasons.first.map { ": \($0)" } ?? ""))
        }
        let unled = unledPartitions()
        if unled.lost > unavailable { reasons.append("Partitions without a leader: \(unled.lost)") }
        let incomplete = incompletePartitions().lost
        if incomplete > 0 {
            reasons.append(
                "\(Controller.partitions(incomplete)) \(incomplete == 1 ? "has" : "have") fewer live replicas than "
                    + "\(incomplete == 1 ? "it" : "they") should")
        }
        reasons += linkReasons() + clockReasons()
        let verdict: HealthDocument.Verdict =
            if isRolledBack || unavailable > 0 {
                .failed
            } else if clusterMap == nil {
                .starting
            } else if !reasons.isEmpty {
                .degraded
            } else {
                unled.areStarting || hasUnheardMembers ? .starting : .ok
            }
        var health = HealthDocument(
            verdict: verdict, reasons: reasons,
            notes: changeNotes() + upgradeNotes() + policyNotes() + nameNotes() + asideNotes() + certificateNotes(),
            cluster: state.name,
            mapEpoch: clusterMap?.epoch ?? 0,
            nodes: HealthDocument.Nodes(up: live, down: nodes.count - live, total: nodes.count),
            partitions: partitions, alarm: alarm.isRaised ? alarm.nodes.map(name) : nil,
            storable: storageFailure == nil, recoveryNeeded: !recoveryReasons.isEmpty)
        health.conditions = conditionDocuments()
        return health
    }

    private func partitionsWithoutQuorum() -> Int {
        guard let map = clusterMap else { return 0 }
        return map.partitions.count { membership in
            !membership.canWork(with: membership.everyone.filter(detector.isLive), policy: map.unsizedPolicy)
        }
    }

    /// The location of a key.
    /// - Throws: `ControllerError`: `.badKey` for a text that is no key, `.notReady` before the first map.
    package func map(key text: String) throws(ControllerError) -> KeyMapDocument {
        let key: Key
        do { key = try Key(text) } catch { throw ControllerError(.badKey, error.description) }
        let map = try currentMap()
        let partition = Int(map.partition(of: key).rawValue)
        let membership = map.partitions[partition]
        var addresses: [String: String] = [:]
        for member in membership.members { addresses[name(of: member)] = map.node(member)?.address }
        return KeyMapDocument(
            key: text, slot: Int(Slot(of: key).rawValue), partition: partition, epoch: membership.epoch,
            primary: membership.members.first.map(name) ?? "",
            leader: leaders()[partition].map { name(of: $0.node) },
            replicas: membership.members.map(name), addresses: addresses)
    }

    /// The whole map, with node names instead of numbers.
    /// - Throws: `ControllerError.notReady` before the first map.
    package func map() throws(ControllerError) -> MapDocument {
        let map = try currentMap()
        let leaders = leaders()
        return MapDocument(
            cluster: map.name, epoch: map.epoch,
            policy: MapDocument.Policy(
                replicas: map.policy.replicas, writeQuorum: map.policy.write, readQuorum: map.policy.read),
            nodes: map.nodes.map { node in
                MapDocument.Node(
                    name: node.name, id: node.id.rawValue, address: node.address, peerAddress: node.peerAddress,
                    zone: node.zone, draining: node.isDraining)
            },
            partitions: map.partitions.enumerated().map { index, membership in
                MapDocument.Partition(
                    partition: index, epoch: membership.epoch, members: membership.members.map(name),
                    previous: membership.previous?.map(name), leader: leaders[index].map { name(of: $0.node) })
            })
    }

    private func currentMap() throws(ControllerError) -> ClusterMap {
        guard let map = clusterMap else {
            throw ControllerError(
                .notReady, "There is no cluster map yet: the controller is waiting for nodes to join.")
        }
        return map
    }

    /// All partitions, problems first. Empty before the first map.
    package func partitions() -> PartitionsDocument {
        guard let map = clusterMap else {
            return PartitionsDocument(summary: PartitionCountsDocument(), work: [], partitions: [])
        }
        let now = clock.monotonic()
        let leaders = leaders()
        var summary = PartitionCountsDocument()
        summary.total = map.partitions.count
        summary.waiting = planner.waiting
        let wanted = min(map.policy.replicas, state.members.count { !$0.isDraining })
        var list = map.partitions.enumerated().map { index, membership in
            let leader = leaders[index]
            let quarantined = membership.everyone.filter { isQuarantined($0, in: index) }
            let lagging = (leader?.lagging ?? []).filter { !quarantined.contains($0) } + quarantined
            let isWhole =
                membership.everyone.allSatisfy(detector.isLive) && membership.members.count >= wanted
                && quarantined.isEmpty
            let state: PartitionsDocument.State =
                if leader == nil {
                    leaderlessState(index, membership)
                } else if !isWhole {
                    .underReplicated
                } else {
                    membership.isJoint ? .moving : .ok
                }
            switch state {
            case .ok: summary.ok += 1
            case .moving: summary.moving += 1
            case .underReplicated: summary.underReplicated += 1
            default: summary.leaderless += 1
            }
            var answer = PartitionsDocument.Partition(
                partition: index, epoch: membership.epoch, members: membership.members.map(name),
                previous: membership.previous?.map(name), leader: leader.map { name(of: $0.node) },
                synced: leader.map { $0.isSynced && $0.epoch == membership.epoch } ?? false,
                lagging: lagging.map(name), state: state,
                progress: leader.flatMap { progress(of: index, $0) })
            if !quarantined.isEmpty { answer.quarantined = quarantined.map(name) }
            let (quorum, count) = (membership.quorum ?? map.unsizedPolicy.quorum, membership.members.count)
            let needed = (write: quorum.write(of: count), read: quorum.read(of: count))
            if needed != (count / 2 + 1, count / 2 + 1) {
                (answer.writeQuorum, answer.readQuorum) = (needed.write, needed.read)
            }
            return answer
        }
        let rank = PartitionsDocument.State.worstFirst
        list.sort { left, right in
            (rank.firstIndex(of: left.state) ?? 0, left.partition)
                < (rank.firstIndex(of: right.state) ?? 0, right.partition)
        }
        return PartitionsDocument(
            summary: summary, work: state.work.map { answer($0, map, now: now) }, partitions: list)
    }

    private func progress(of partition: Int, _ leader: LeaderReport) -> PartitionsDocument.Progress? {
        guard let progress = leader.progress else { return nil }
        return PartitionsDocument.Progress(
            keys: progress.keys, keysLeft: progress.keysLeft, bytes: progress.bytes, bytesLeft: progress.bytesLeft,
            msLeft: speed.millisecondsLeft(PartitionID(UInt16(partition)), epoch: leader.epoch))
    }

    /// Nodes that are up, in the order of the configuration file.
    package func reachableNodes() -> [NodeEndpoint] {
        let doubtful = doubtfulNodes()
        let members = orderedMembers.filter { detector.isLive($0.id) }.map { member in
            NodeEndpoint(name: member.name, address: member.address, isDoubtful: doubtful.contains(member.name))
        }
        return members + servingStrangers()
    }

    // MARK: Events

    /// Up to `limit` events (at most 1,000) with numbers above `after`, or the newest ones; oldest first.
    package func events(after: UInt64? = nil, limit: Int = 100) -> EventsDocument {
        EventsDocument(events: eventLog.page(after: after, limit: min(limit, EventLog.capacity)))
    }
}
