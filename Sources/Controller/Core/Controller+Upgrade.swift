package import KVDocuments
import KVPlacement
import KVProtocols

/// Raises a cluster from one level to the next: see `ClusterLevel`.
extension Controller {
    /// The next step of an upgrade. Before the first map there is none.
    package func upgrade() -> UpgradeDocument {
        let level = clusterMap?.level ?? ClusterLevel.newest
        return UpgradeDocument(
            level: level, newest: ClusterLevel.newest, finished: level >= ClusterLevel.newest,
            waitingFor: level >= ClusterLevel.newest ? [] : membersBelow(ClusterLevel.newest))
    }

    /// Raises the cluster's level: from then on the cluster refuses programs of the old release, and these refuse its
    /// data folders. Repeating it is harmless. The new map is durable on return.
    /// - Throws: `ControllerError`: `.conflict` while a member has not reported that it knows the level, `.notReady`
    ///   before the first map, `.unavailable`.
    public func finishUpgrade() throws(ControllerError) {
        guard let map = clusterMap else { throw ControllerError(.notReady, "There is no cluster map yet.") }
        guard map.level < ClusterLevel.newest else { return }
        let old = membersBelow(ClusterLevel.newest)
        guard old.isEmpty else {
            throw ControllerError(
                .conflict,
                "Cannot finish the upgrade: \(old.joined(separator: ", ")) did not report the new release yet. "
                    + "Upgrade each node, or remove it with kv remove NODE if it is permanently down.")
        }
        try commit { _, map in
            guard var next = map else { return }
            next.level = ClusterLevel.newest
            next.formerPolicy = next.unsizedPolicy
            // The quorum sizes in force are recorded before any of them may change.
            next.partitions = next.partitions.map { $0.sized(by: next.unsizedPolicy) }
            map = next
        }
        log(.upgraded, .info, "The upgrade is finished: the cluster level is now \(ClusterLevel.newest)")
        adoptPolicy()
    }

    /// Hands this node's leadership to other nodes, until it is restarted or ten minutes have passed, so that it can be
    /// stopped without a failed request. A repeated call after that is done also sends the node's clients away, unless
    /// its program does so by itself.
    /// - Throws: `ControllerError`: `.unknownNode`, `.conflict` when some partitions can't be used without it,
    ///   `.notReady`.
    public func handOver(_ name: String) throws(ControllerError) {
        guard let map = clusterMap else { throw ControllerError(.notReady, "There is no cluster map yet.") }
        guard let node = state.node(named: name), !node.isRemoved else {
            throw ControllerError(.unknownNode, "The cluster has no node named \(name).")
        }
        let alone = map.partitions.count { $0.everyone == [node.id] }
        guard alone == 0 else {
            throw ControllerError(
                .conflict,
                "Nobody but \(name) holds \(Controller.partitions(alone)): their keys can't be used while it is stopped. Choose a "
                    + "moment in which that does no harm.")
        }
        let needed = map.partitions.enumerated().count { index, partition in
            let others = partition.everyone.filter { $0 != node.id && canVote($0, in: index) }
            return partition.contains(node.id) && !partition.canWork(with: others, policy: map.unsizedPolicy)
        }
        guard needed == 0 else {
            throw ControllerError(
                .conflict,
                "\(Controller.partitions(needed)) can't be used without \(name) at the moment: too few of the other members are up "
                    + "and healthy. Start or repair those first.")
        }
        let now = clock.monotonic()
        let isReady = yieldingNodes(now: now).contains(node.id) && reports[node.id]?.leading.isEmpty == true
        yielding[node.id] = Yield(
            boot: node.boot, until: now + Controller.yieldMilliseconds, sendsClientsAway: isReady)
        planMoves(now: now)
    }

    private static let yieldMilliseconds = 600_000

    /// The reason to refuse a node that is about to be stopped. Programs of level 5 close their clients' connections
    /// even while a request is in progress; a refused one answers 503 first, so that clients turn to other nodes.
    func farewell(to heartbeat: Heartbeat, now: Int) -> String? {
        guard heartbeat.level == nil, heartbeat.leading.isEmpty, yieldingNodes(now: now).contains(heartbeat.node),
            yielding[heartbeat.node]?.sendsClientsAway == true
        else { return nil }
        return "it has transferred its leadership and is about to be stopped (kv upgrade next)"
    }

    /// Nodes that are about to be stopped, or reported that they were told to stop.
    func yieldingNodes(now: Int) -> Set<NodeID> {
        let asked = yielding.filter { id, yield in
            yield.until > now && state.members.contains { $0.id == id && $0.boot == yield.boot }
        }
        if asked.count < yielding.count { yielding = asked }
        return Set(asked.keys)
    }

    /// The names of members, except removed ones, that have not reported that they know the level.
    func membersBelow(_ level: Int) -> [String] {
        state.members.filter { (reports[$0.id]?.level ?? ClusterLevel.oldest) < level }.map(\.name)
    }

    /// Remarks about the next step of an unfinished upgrade, which limits nobody.
    func upgradeNotes() -> [String] {
        guard let map = clusterMap, map.level < ClusterLevel.newest else { return [] }
        let old = membersBelow(ClusterLevel.newest)
        let next =
            old.isEmpty
            ? "all nodes run the new release, so you can run kv upgrade finish"
            : "still on the old release: \(old.joined(separator: ", "))"
        return ["The upgrade to cluster level \(ClusterLevel.newest) is unfinished; \(next)"]
    }
}
