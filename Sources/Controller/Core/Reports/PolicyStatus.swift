import KVDocuments
import KVPlacement
import KVProtocols

/// The wanted replication policy, and how far it has been applied.
struct PolicyStatus {
    let view: ClusterView

    /// The policy that a person last set with `kv policy`; if none was set, that of the configuration file.
    ///
    /// The file can only add copies, and copies that a write waits for. Whoever took them away by a slip, or with an
    /// old file that earlier releases ignored, would notice when a disk fails.
    var wantedPolicy: ReplicationPolicy {
        if let said = view.state.policy { return said }
        guard let map = view.clusterMap, isFileWeaker(than: map.policy) else { return view.settings.policy }
        return map.policy
    }

    private func isFileWeaker(than policy: ReplicationPolicy) -> Bool {
        view.settings.policy.replicas < policy.replicas || view.settings.policy.write < policy.write
    }

    /// - Throws: `ControllerError.notReady` before the first map.
    func document(alarm: LossAlarm) throws(ControllerError) -> PolicyDocument {
        let map = try view.currentMap()
        let left = map.partitions.count { !isInForce(wantedPolicy, in: $0) }
        var document = PolicyDocument(
            replicas: wantedPolicy.replicas, writeQuorum: wantedPolicy.write, readQuorum: wantedPolicy.read,
            source: view.state.policy == nil ? .configuration : .command, nodes: takers, partitionsLeft: left)
        document.pending = pendingChange(in: map, alarm: alarm)
        return document
    }

    /// What the change to the map's policy is waiting for; `nil` when all partitions have its sizes.
    private func pendingChange(in map: ClusterMap, alarm: LossAlarm) -> String? {
        let replicas = min(map.policy.replicas, takers)
        let pending = map.partitions.enumerated().filter { _, partition in
            // The previous set stays in force until the move ends.
            let quorum = (partition.isJoint ? partition.previousQuorum : partition.quorum) ?? map.unsizedPolicy.quorum
            return quorum != .recovery
                && (quorum != map.policy.quorum || (partition.previous ?? partition.members).count != replicas)
        }
        guard !pending.isEmpty else { return nil }
        let prefix = "The replication policy is pending for \(Wording.partitions(pending.count)): waiting for"
        var missing: Set<NodeID> = []
        for (index, partition) in pending {
            let voters = partition.everyone.filter { view.canVote($0, in: index) }
            let joint = partition.moving(to: partition.members, quorum: map.policy.quorum) ?? partition
            if !joint.canWork(with: voters, policy: map.unsizedPolicy) {
                missing.formUnion(partition.everyone.filter { !voters.contains($0) })
            }
        }
        if !missing.isEmpty {
            return
                "\(prefix) \(missing.map(view.name).sorted().joined(separator: ", ")), because a change needs "
                + "both the old and the new quorums. An empty replacement cannot vote; if the data is lost, run "
                + "kv recover"
        }
        if alarm.isRaised { return "\(prefix) the failed nodes to return or the alarm to be acknowledged (kv alarm)" }
        let healthy = view.capacity(
            of: view.state.members.filter { !$0.isDraining && view.detector.isLive($0.id) && !view.isDegraded($0.id) })
        if healthy < replicas, !pending.contains(where: \.element.isJoint) {
            return "\(prefix) \(replicas) healthy nodes (currently \(healthy))"
        }
        return "\(prefix) replicas to synchronize (kv moves)"
    }

    /// Remarks about copies that are wanted but impossible, and about configuration files with another policy.
    func notes(alarm: LossAlarm) -> [String] {
        guard let map = view.clusterMap else { return [] }
        var notes: [String] = []
        if map.policy != wantedPolicy {
            notes.append(
                "The policy changes from \(Self.words(map.policy)) to \(Self.words(wantedPolicy)) when the "
                    + "upgrade is finished (kv upgrade)")
        } else if let remark = wantedPolicy.remark(nodes: takers) {
            notes.append((view.isolatesZones ? "isolate_zones counts the nodes of a zone as one node. " : "") + remark)
        }
        if let pending = pendingChange(in: map, alarm: alarm) { notes.append(pending) }
        if view.state.policy == nil, isFileWeaker(than: map.policy) {
            notes.append(
                "The controller's configuration specifies \(Self.words(view.settings.policy)), which is weaker "
                    + "than the current policy and is not applied automatically. To apply it, run kv policy "
                    + "--replicas \(view.settings.policy.replicas) --write-quorum \(view.settings.policy.write) "
                    + "--read-quorum \(view.settings.policy.read)")
        }
        let others = view.state.members.filter { member in
            view.reports[member.id]?.policy.map { $0 != view.settings.policy } ?? false
        }
        if !others.isEmpty {
            notes.append(
                "The cluster.replication setting of \(others.map(\.name).joined(separator: ", ")) differs from "
                    + "the controller's. It is ignored, because the cluster's policy takes precedence (kv policy)")
        }
        return notes
    }

    /// The number of nodes that may hold replicas.
    var takers: Int { view.capacity(of: view.state.members.filter { !$0.isDraining }) }

    private func isInForce(_ policy: ReplicationPolicy, in partition: Membership) -> Bool {
        !partition.isJoint && partition.members.count == min(policy.replicas, takers)
            && (partition.quorum ?? view.clusterMap?.unsizedPolicy.quorum) == policy.quorum
    }

    static func words(_ policy: ReplicationPolicy) -> String {
        "replication factor \(policy.replicas) (write quorum \(policy.write), read quorum "
            + "\(policy.read))"
    }
}
