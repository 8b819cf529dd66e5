import KVDocuments
import KVPlacement
public import KVProtocols

extension Controller {
    /// Records a node's heartbeat and replies with the node's identity and, if it is newer than the node's, the map.
    ///
    /// A new identity is only an offer. It counts once the node has sent a heartbeat under it, so that a late request
    /// from a process that has ended changes nothing. Blocks on the backend when an identity or an address is new, and
    /// when a move has ended.
    /// - Throws: `ControllerError`: `.notReady` while it is unclear which of two processes is the node, or
    ///   `.unavailable`; the node then continues as if the controller were down, and asks again.
    public func heartbeat(_ heartbeat: Heartbeat) throws(ControllerError) -> HeartbeatReply {
        var reply = try answer(heartbeat, now: clock.monotonic())
        reply.controller = recovery.number
        reply.mapEpoch = clusterMap?.epoch ?? 0
        return reply
    }

    private func answer(_ heartbeat: Heartbeat, now: Int) throws(ControllerError) -> HeartbeatReply {
        if noteBlockage(heartbeat, now: now) {
            return HeartbeatReply(verdict: .welcome, cluster: state.cluster, node: heartbeat.node)
        }
        compare(heartbeat, now: now)
        if let reply = question(to: heartbeat) ?? renewal(of: heartbeat) { return reply }
        if let need = recoveryNeed { return try bide(heartbeat, need, now: now) }
        if let reason = objection(to: heartbeat) { return refuse(heartbeat, reason) }
        firstContact = firstContact ?? now
        switch try judge(heartbeat, now: now) {
        case .known: try welcome(heartbeat, now: now)
        case .accepted(let id): try adopt(heartbeat, id: id, now: now)
        case .new(let reason): return try offer(heartbeat, reason)
        case .refused(let reason): return refuse(heartbeat, reason)
        case .unclear:
            return HeartbeatReply(
                verdict: .refused,
                reason: "The node cannot rejoin yet: its data directory was replaced or rolled back, and too few other "
                    + "nodes have sent a heartbeat.",
                cluster: state.cluster, node: NodeID(0))
        }
        recovery.outdated.remove(heartbeat.name)
        recovery.doubts[heartbeat.name] = nil
        if refusals.removeValue(forKey: heartbeat.name) != nil {
            log(.alarmCleared, .info, "\(heartbeat.name) is no longer rejected", node: heartbeat.name)
        }
        if endsMove(heartbeat) {
            planMoves(now: now)
            followUp(now: now)
        }
        if let reason = farewell(to: heartbeat, now: now) {
            return HeartbeatReply(verdict: .refused, reason: reason, cluster: state.cluster, node: heartbeat.node)
        }
        let newer = clusterMap.flatMap { $0.epoch > heartbeat.mapEpoch ? $0 : nil }
        var reply = HeartbeatReply(
            verdict: .welcome, cluster: state.cluster, node: heartbeat.node, map: newer,
            nextMilliseconds: isMoving ? Controller.movingHeartbeatMilliseconds : nil)
        reply.missedBy = missedBy(heartbeat.node)
        if yieldingNodes(now: now).contains(heartbeat.node) { reply.isYielding = true }
        return reply
    }

    /// The interval of heartbeats while partitions move, because each step waits for one. With small partitions that is
    /// most of the time of a move.
    private static let movingHeartbeatMilliseconds = 100

    /// Whether a leader reports that all new members of a partition hold everything. The next step is then in the
    /// answer to the heartbeat, and need not wait for the next tick. O(partitions that the node leads).
    private func endsMove(_ heartbeat: Heartbeat) -> Bool {
        guard let partitions = clusterMap?.partitions else { return false }
        return heartbeat.leading.contains { leading in
            let index = Int(leading.partition.rawValue)
            guard leading.synced, index < partitions.count, partitions[index].epoch == leading.epoch,
                let previous = partitions[index].previous
            else { return false }
            return partitions[index].members.allSatisfy { previous.contains($0) || !leading.lagging.contains($0) }
        }
    }

    /// O(partitions).
    private var isMoving: Bool { clusterMap?.partitions.contains { $0.isJoint } ?? false }

    // MARK: Judging

    private enum Judgement {
        /// The member of that name.
        case known
        /// The node has accepted the identity that it was offered.
        case accepted(NodeID)
        case new(String)
        case refused(String)
        /// The controller has just started, and other nodes may have data that this node lacks. It must not vote until
        /// that is known.
        case unclear
    }

    private func objection(to heartbeat: Heartbeat) -> String? {
        let name = heartbeat.name
        guard !name.isEmpty, name.utf8.count <= 255, !heartbeat.address.isEmpty else {
            return "A node needs a name of 1 to 255 bytes and an address."
        }
        guard settings.nodes.isEmpty || settings.nodes.contains(name) else {
            return
                "The controller's configuration has no node named \(name). Add the node and restart the "
                + "controller."
        }
        guard state.node(named: name) != nil || state.nodes.count < ControllerSettings.maximumNodes else {
            return "The node cannot join: the cluster has reached its limit of \(ControllerSettings.maximumNodes) "
                + "nodes."
        }
        if let level = clusterMap?.level, heartbeat.level ?? ClusterLevel.oldest < level {
            return "\(name) runs an older release than the cluster. Install the release that the other nodes run."
        }
        guard !isForeign(heartbeat) else {
            return "The data directory of \(name) belongs to another cluster (ID \(heartbeat.cluster), expected "
                + "\(state.cluster)). To join this cluster, move the directory away. Keep it until you are sure "
                + "that its data is not needed."
        }
        return nil
    }

    private func judge(_ heartbeat: Heartbeat, now: Int) throws(ControllerError) -> Judgement {
        let name = heartbeat.name
        if let offer = offers[name], heartbeat.node == offer.id, heartbeat.cluster == state.cluster,
            heartbeat.incarnation == offer.incarnation
        {
            return .accepted(offer.id)
        }
        guard let known = state.node(named: name) else { return .new("it is new") }
        if known.isRemoved, known.incarnation == heartbeat.incarnation {
            return .refused(
                "\(name) was removed from the cluster. Stop the process. To add it as a new node, move its "
                    + "data directory away first.")
        }
        if known.retired.contains(heartbeat.incarnation) {
            return .refused(
                "This data directory of \(name) has been replaced by a newer one. Move it away to rejoin as a "
                    + "new node."
            )
        }
        if known.isRemoved { return .new("it is new") }
        if try isContested(known, by: heartbeat, now: now) {
            return .refused("Two processes are running as \(name); the first is at \(known.address). Stop one of them.")
        }
        guard let reason = whyNot(known, heartbeat) else { return .known }
        let since = recovery.doubt(heartbeat, now: now)
        if let partition = partitionInDanger(without: known.id, since: since) {
            guard now - max(startedAt, since) >= settings.failAfterMilliseconds else { return .unclear }
            recovery.outdated.insert(name)
            return .refused(
                "\(name) cannot rejoin: \(reason), and partition \(partition) has no read quorum without it. "
                    + "Restore its latest data directory or start the other nodes. If neither is possible, run kv "
                    + "recover")
        }
        return .new(reason)
    }

    /// Why a process that claims the name can't be the member; `nil` when it can.
    private func whyNot(_ known: NodeRecord, _ heartbeat: Heartbeat) -> String? {
        if heartbeat.incarnation != known.incarnation { return "its data directory was wiped or replaced" }
        if heartbeat.node != known.id || heartbeat.cluster != state.cluster {
            return "its data directory predates its node ID \(known.id)"
        }
        if heartbeat.boot < known.boot {
            return "its data directory was rolled back from boot \(known.boot) to \(heartbeat.boot)"
        }
        if heartbeat.durable < known.durable {
            return "its data directory was rolled back from journal position \(known.durable) to "
                + "\(heartbeat.durable)"
        }
        return nil
    }

    /// Whether this process can't be a successor of the name's owner and has appeared while the owner is still running.
    /// - Throws: `.notReady` while that is unclear, because the owner's last heartbeat is recent, but from before the
    ///   process appeared.
    private func isContested(_ known: NodeRecord, by heartbeat: Heartbeat, now: Int) throws(ControllerError) -> Bool {
        let isOwner = heartbeat.boot == known.boot && heartbeat.address == known.address
        guard heartbeat.incarnation != known.incarnation || heartbeat.boot <= known.boot && !isOwner else {
            return false
        }
        guard reports[known.id] != nil, let lastHeard = detector.status(of: known.id)?.lastHeard,
            now - lastHeard < 3 * settings.heartbeatMilliseconds
        else {
            contenders[known.name] = nil
            return false
        }
        var contender = Contender(
            incarnation: heartbeat.incarnation, boot: heartbeat.boot, address: heartbeat.address, since: now)
        if let earlier = contenders[known.name] {
            contender.since = earlier.since
            if contender == earlier, lastHeard > earlier.since { return true }
            contender.since = contender == earlier ? earlier.since : now
        }
        contenders[known.name] = contender
        throw ControllerError(.notReady, "Another process recently sent a heartbeat as \(known.name). Retry shortly.")
    }

    /// A partition that would lack a read quorum without this node. Only members count whose heartbeats arrived after
    /// this node's folder was first doubted, with the expected folders: when several machines are restored from copies
    /// together, each looked intact a moment ago, and none of them may rely on the others.
    private func partitionInDanger(without node: NodeID, since: Int) -> Int? {
        guard let map = clusterMap else { return nil }
        return map.partitions.indices.first { partition in
            let membership = map.partitions[partition]
            guard membership.contains(node) else { return false }
            let others = membership.everyone.filter { other in
                other != node && isSound(other) && !isQuarantined(other, in: partition)
                    && detector.status(of: other).map { $0.lastHeard > since } == true
            }
            return !membership.isReadQuorum(others, policy: map.unsizedPolicy)
        }
    }
}
