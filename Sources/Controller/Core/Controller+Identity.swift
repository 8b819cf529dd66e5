import KVDocuments
import KVPlacement
import KVProtocols
import Logging

extension Controller {
    /// Refuses a node, and notifies people once per reason.
    func refuse(_ heartbeat: Heartbeat, _ reason: String) -> HeartbeatReply {
        let isOurs = settings.nodes.contains(heartbeat.name) || state.node(named: heartbeat.name) != nil
        if isOurs, refusals[heartbeat.name] != reason {
            refusals[heartbeat.name] = reason
            log(.alarmRaised, .error, "\(heartbeat.name) was rejected: \(reason)", node: heartbeat.name)
        } else if !isOurs {
            logger.debug("heartbeat rejected", metadata: ["reason": "\(reason)"])
        }
        return HeartbeatReply(verdict: .refused, reason: reason, cluster: state.cluster, node: NodeID(0))
    }

    /// Offers an unused number; a process that asks again gets the same one.
    func offer(_ heartbeat: Heartbeat, _ reason: String) throws(ControllerError) -> HeartbeatReply {
        let name = heartbeat.name
        let id: NodeID
        if let offer = offers[name], offer.incarnation == heartbeat.incarnation, offer.boot == heartbeat.boot {
            id = offer.id
        } else {
            id = NodeID(state.nextNode)
            try commit { state, _ in state.nextNode += 1 }
            offers[name] = Offer(id: id, incarnation: heartbeat.incarnation, boot: heartbeat.boot)
        }
        return HeartbeatReply(verdict: .newIdentity, reason: reason, cluster: state.cluster, node: id)
    }

    /// Makes a node that has accepted its new identity a member. Its previous data is lost from now on.
    func adopt(_ heartbeat: Heartbeat, id: NodeID, now: Int) throws(ControllerError) {
        let old = state.node(named: heartbeat.name)
        var record = NodeRecord(heartbeat, id: id)
        if let old {
            record.retired = old.retired
            if old.incarnation != record.incarnation { record.retired.append(old.incarnation) }
            record.retired.removeFirst(max(0, record.retired.count - NodeRecord.maximumRetired))
            record.isDraining = old.isDraining && !old.isRemoved
            record.isRemoving = old.isRemoving && !old.isRemoved
        }
        try commit { [record] state, map in
            state.nodes.removeAll { $0.name == record.name }
            state.nodes.append(record)
            if let old, map?.partitions.contains(where: { $0.contains(old.id) }) == true {
                state.former.append(FormerNode(id: old.id, name: old.name))
            }
            // A drain of the old node becomes the repair of its loss.
            if let old { state.lose(old.id) }
            map?.nodes.removeAll { $0.id == old?.id }
            map?.nodes.append(record.info)
            map?.nodes.sort { $0.id < $1.id }
        }
        offers[record.name] = nil
        contenders[record.name] = nil
        if let old, !old.isRemoved {
            let former = reports[old.id]?.backend ?? heartbeat.backend
            let exchange =
                former == heartbeat.backend ? "" : " and the backend \(heartbeat.backend) instead of \(former)"
            forget(old.id)
            log(
                .nodeReplaced, .warning,
                "\(record.name) rejoined with a different data directory\(exchange). It starts empty with node "
                    + "ID \(id); the replicas of node ID \(old.id) are lost", node: record.name,
                ClusterEvent.Figures(partitions: holding(old.id)))
        } else {
            log(
                .nodeJoined, .info, "\(record.name) at \(record.address) joined with node ID \(id)", node: record.name)
        }
        hear(heartbeat, now: now)
    }

    /// Records a member's heartbeat.
    func welcome(_ heartbeat: Heartbeat, now: Int) throws(ControllerError) {
        guard let index = state.nodes.firstIndex(where: { $0.name == heartbeat.name }) else { return }
        offers[heartbeat.name] = nil
        let old = state.nodes[index]
        var new = old
        new.boot = max(old.boot, heartbeat.boot)
        new.durable = max(old.durable, heartbeat.durable)
        new.address = heartbeat.address
        new.peerAddress = heartbeat.peerAddress
        new.zone = heartbeat.zone
        new.weight = heartbeat.weight
        if new.info != old.info, !isRolledBack {
            try commit { [new] state, map in
                state.nodes[index] = new
                guard let position = map?.nodes.firstIndex(where: { $0.id == new.id }) else { return }
                map?.nodes[position] = new.info
            }
            if new.boot > old.boot, detector.isLive(new.id) {
                log(.nodeUp, .info, "\(new.name) restarted (boot \(new.boot))", node: new.name)
            }
        } else if new != old {
            state.nodes[index] = new
            isDirty = true
        }
        hear(heartbeat, now: now)
    }

    private func hear(_ heartbeat: Heartbeat, now: Int) {
        // The report is stored before a change is recorded, whose message may quote its reasons.
        reports[heartbeat.node] = heartbeat
        if let traffic = heartbeat.traffic {
            history[heartbeat.node, default: TrafficHistory()].add(traffic, boot: heartbeat.boot, now: now)
        }
        blockages[heartbeat.node] = nil
        noteClock(heartbeat)
        noteQuarantines(heartbeat, now: now)
        noteDegradation(heartbeat, now: now)
        for leading in heartbeat.leading { speed.heard(leading, now: now) }
        if let change = detector.heard(heartbeat.node, healthy: heartbeat.health.ok, now: now) { note(change) }
    }

    /// Whether a node is up but limited, for instance by a full disk. It keeps its replicas, because copies elsewhere
    /// would fill disks that may be as full, and gets no more.
    func isDegraded(_ node: NodeID) -> Bool {
        guard let health = reports[node]?.health else { return false }
        return health.ok && !healthReasons(of: node).isEmpty
    }

    /// Notifies people, and again only after the condition has been over for a while: a disk at its limit alternates
    /// between full and not full.
    private func noteDegradation(_ heartbeat: Heartbeat, now: Int) {
        let (node, name) = (heartbeat.node, heartbeat.name)
        if isDegraded(node) {
            if degraded.updateValue(now, forKey: node) == nil {
                log(
                    .alarmRaised, .warning,
                    "\(name) is degraded: \(healthReasons(of: node).joined(separator: "; ")). It keeps its "
                        + "replicas but receives no new ones", node: name, code: conditions(of: node).first?.code,
                    ClusterEvent.Figures(partitions: holding(node)))
            }
        } else if let last = degraded[node], !heartbeat.health.ok || now - last >= settings.failAfterMilliseconds {
            degraded[node] = nil
            // A failure has an event of its own.
            if heartbeat.health.ok { log(.alarmCleared, .info, "\(name) is no longer degraded", node: name) }
        }
    }

    /// Drops the data about a node that is no longer a member.
    func forget(_ node: NodeID) {
        detector.forget(node)
        reports[node] = nil
        history[node] = nil
        clocks.forget(node)
        quarantineTallies[node] = nil
        blockages[node] = nil
        degraded[node] = nil
    }

    /// Reports a change that the failure detector noticed.
    func note(_ change: FailureDetector.Change) {
        switch change {
        case .failed(let node, let silentFor, let isFailing):
            let name = name(of: node)
            let reasons = reports[node]?.health.reasons.joined(separator: "; ") ?? ""
            log(
                .failureDetected, .warning,
                (isFailing
                    ? "\(name) cannot persist writes\(reasons.isEmpty ? "" : ": " + reasons)"
                    : "\(name) has sent no heartbeat for \(Controller.seconds(silentFor))")
                    + "; it holds \(Controller.partitions(holding(node)))",
                node: name, ClusterEvent.Figures(partitions: holding(node), durationMs: silentFor))
        case .returned(let node, let downFor):
            let name = name(of: node)
            log(
                .nodeReturned, .info,
                "\(name) is back after \(Controller.seconds(downFor)) and holds \(Controller.partitions(holding(node)))",
                node: name, ClusterEvent.Figures(partitions: holding(node), durationMs: downFor))
        case .replaceDue(let node):
            logger.debug("re-replication due", metadata: ["kv.node": "\(name(of: node))"])
        }
    }
}
