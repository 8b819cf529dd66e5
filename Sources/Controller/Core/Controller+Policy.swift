package import KVDocuments
import KVPlacement
public import KVProtocols
import Logging

/// Changes the number of copies and the quorum sizes while the cluster runs, as a move of each partition.
extension Controller {
    /// The policy that a person last set with `kv policy`; if none was set, that of the configuration file.
    ///
    /// The file can only add copies, and copies that a write waits for. Whoever took them away by a slip, or with an
    /// old file that earlier releases ignored, would notice when a disk fails.
    var wantedPolicy: ReplicationPolicy {
        if let said = state.policy { return said }
        guard let map = clusterMap, isFileWeaker(than: map.policy) else { return settings.policy }
        return map.policy
    }

    private func isFileWeaker(than policy: ReplicationPolicy) -> Bool {
        settings.policy.replicas < policy.replicas || settings.policy.write < policy.write
    }

    /// - Throws: `ControllerError.notReady` before the first map.
    package func policy() throws(ControllerError) -> PolicyDocument {
        guard let map = clusterMap else { throw ControllerError(.notReady, "There is no cluster map yet.") }
        let left = map.partitions.count { !isInForce(wantedPolicy, in: $0) }
        var document = PolicyDocument(
            replicas: wantedPolicy.replicas, writeQuorum: wantedPolicy.write, readQuorum: wantedPolicy.read,
            source: state.policy == nil ? .configuration : .command, nodes: takers, partitionsLeft: left)
        document.pending = pendingChange(in: map)
        return document
    }

    /// What the change to the map's policy is waiting for; `nil` when all partitions have its sizes.
    private func pendingChange(in map: ClusterMap) -> String? {
        let replicas = min(map.policy.replicas, takers)
        let pending = map.partitions.enumerated().filter { _, partition in
            // The previous set stays in force until the move ends.
            let quorum = (partition.isJoint ? partition.previousQuorum : partition.quorum) ?? map.unsizedPolicy.quorum
            return quorum != .recovery
                && (quorum != map.policy.quorum || (partition.previous ?? partition.members).count != replicas)
        }
        guard !pending.isEmpty else { return nil }
        let prefix = "The replication policy is pending for \(Controller.partitions(pending.count)): waiting for"
        var missing: Set<NodeID> = []
        for (index, partition) in pending {
            let voters = partition.everyone.filter { canVote($0, in: index) }
            let joint = partition.moving(to: partition.members, quorum: map.policy.quorum) ?? partition
            if !joint.canWork(with: voters, policy: map.unsizedPolicy) {
                missing.formUnion(partition.everyone.filter { !voters.contains($0) })
            }
        }
        if !missing.isEmpty {
            return
                "\(prefix) \(missing.map(name).sorted().joined(separator: ", ")), because a change needs both the old "
                + "and the new quorums. An empty replacement cannot vote; if the data is lost, run kv recover"
        }
        if alarm.isRaised { return "\(prefix) the failed nodes to return or the alarm to be acknowledged (kv alarm)" }
        let healthy = state.members.count { !$0.isDraining && detector.isLive($0.id) && !isDegraded($0.id) }
        if healthy < replicas, !pending.contains(where: \.element.isJoint) {
            return "\(prefix) \(replicas) healthy nodes (currently \(healthy))"
        }
        return "\(prefix) replicas to synchronize (kv moves)"
    }

    /// Makes this the policy of the cluster, whatever its configuration file says. Partitions change to it one after
    /// the other and go on serving. The policy is durable on return.
    /// - Throws: `ControllerError`: `.conflict` when there are fewer nodes than replicas, or while an upgrade is
    ///   unfinished; `.notReady` before the first map; `.unavailable`.
    public func setPolicy(_ policy: ReplicationPolicy) throws(ControllerError) {
        guard let map = clusterMap else { throw ControllerError(.notReady, "There is no cluster map yet.") }
        guard map.level >= ClusterLevel.quorums else {
            throw ControllerError(
                .conflict,
                "The replication policy cannot change during this upgrade, because nodes of the old release "
                    + "take quorum sizes from their own configuration. Finish the upgrade first: kv upgrade")
        }
        guard policy.replicas <= takers else {
            throw ControllerError(
                .conflict,
                "Replication factor \(policy.replicas) needs that many nodes that are not draining, but the "
                    + "cluster has \(takers). Add nodes first."
            )
        }
        try commit { state, _ in state.policy = policy }
        adoptPolicy()
    }

    /// Puts the wanted policy into force, once every node takes quorum sizes from the memberships.
    func adoptPolicy() {
        guard let map = clusterMap, map.level >= ClusterLevel.quorums, map.policy != wantedPolicy else { return }
        let policy = wantedPolicy
        do {
            try commit { _, map in map?.policy = policy }
        } catch {
            logger.debug("policy change postponed", metadata: ["reason": "\(error)"])
            return
        }
        log(.policyChanged, .info, "The policy is changing to \(Controller.words(policy))")
    }

    /// Remarks about copies that are wanted but impossible, and about configuration files with another policy.
    func policyNotes() -> [String] {
        guard let map = clusterMap else { return [] }
        var notes: [String] = []
        if map.policy != wantedPolicy {
            notes.append(
                "The policy changes from \(Controller.words(map.policy)) to \(Controller.words(wantedPolicy)) "
                    + "when the upgrade is finished (kv upgrade)")
        } else if let remark = wantedPolicy.remark(nodes: takers) {
            notes.append(remark)
        }
        if let pending = pendingChange(in: map) { notes.append(pending) }
        if state.policy == nil, isFileWeaker(than: map.policy) {
            notes.append(
                "The controller's configuration specifies \(Controller.words(settings.policy)), which is "
                    + "weaker than the current policy and is not applied automatically. To apply it, run kv policy "
                    + "--replicas \(settings.policy.replicas) --write-quorum \(settings.policy.write) --read-quorum "
                    + "\(settings.policy.read)")
        }
        let others = state.members.filter { member in
            reports[member.id]?.policy.map { $0 != settings.policy } ?? false
        }
        if !others.isEmpty {
            notes.append(
                "The cluster.replication setting of \(others.map(\.name).joined(separator: ", ")) differs from "
                    + "the controller's. It is ignored, because the cluster's policy takes precedence (kv policy)")
        }
        return notes
    }

    /// Nodes that may be meant for another cluster. They are served all the same, because the name is free text and may
    /// have been changed in one file only. So nothing is reported unless another node agrees with the controller.
    func nameNotes() -> [String] {
        guard state.members.contains(where: { reports[$0.id]?.clusterName == settings.cluster }) else { return [] }
        return state.members.compactMap { member in
            guard let name = reports[member.id]?.clusterName, name != settings.cluster else { return nil }
            return
                "\(member.name) is configured for cluster \(name) but has joined cluster \(settings.cluster). "
                + "If that is a mistake, run kv remove \(member.name)"
        }
    }

    /// The number of nodes that may hold replicas.
    private var takers: Int { state.members.count { !$0.isDraining } }

    private func isInForce(_ policy: ReplicationPolicy, in partition: Membership) -> Bool {
        !partition.isJoint && partition.members.count == min(policy.replicas, takers)
            && (partition.quorum ?? clusterMap?.unsizedPolicy.quorum) == policy.quorum
    }

    private static func words(_ policy: ReplicationPolicy) -> String {
        "replication factor \(policy.replicas) (write quorum \(policy.write), read quorum "
            + "\(policy.read))"
    }
}
