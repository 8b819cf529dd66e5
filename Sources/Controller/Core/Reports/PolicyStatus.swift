import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols

/// The desired replication policy, and how far it has been applied.
struct PolicyStatus {
    let view: ClusterView

    /// The policy that an operator last set with `kv policy`, or else the policy of the configuration file.
    ///
    /// The file's policy is ignored if it would lower the replication factor or the write quorum. Otherwise a mistake,
    /// or an old setting that had no effect in earlier releases, could lower them, and the operator would notice only
    /// when a disk fails.
    var desiredPolicy: ReplicationPolicy {
        if let operatorPolicy = view.state.policy { return operatorPolicy }
        guard let map = view.clusterMap, isConfiguredPolicyWeaker(than: map.policy) else { return view.settings.policy }
        return map.policy
    }

    private func isConfiguredPolicyWeaker(than policy: ReplicationPolicy) -> Bool {
        view.settings.policy.replicas < policy.replicas || view.settings.policy.write < policy.write
    }

    func document(of map: ClusterMap, alarm: MassFailureAlarm) -> PolicyDocument {
        let policy: ReplicationPolicy = desiredPolicy
        let replicaCapacity: Int = replicaCapacity
        // A standby (which reports the status while no controller is active) has no record of the last `kv policy`
        // command. Like a recovery, it assumes that a policy that differs from the configuration was set by that
        // command.
        let isSetByCommand: Bool =
            view.state.policy != nil || view.settings.mode == .standby && policy != view.settings.policy
        var document = PolicyDocument(
            replicas: policy.replicas, writeQuorum: policy.write, readQuorum: policy.read,
            source: isSetByCommand ? .command : .configuration, nodes: replicaCapacity,
            partitionsLeft: map.partitions.count { !isInEffect(policy, in: $0, replicaCapacity: replicaCapacity) })
        (document.pending, document.unapplied) = (pendingChangeNote(in: map, alarm: alarm), unappliedNote)
        return document
    }

    /// Why the policy in the controller's configuration is not applied; `nil` if it is applied, or has not been edited
    /// since `kv policy` overrode it.
    var unappliedNote: String? {
        let configured: ReplicationPolicy = view.settings.policy
        // A standby has no record of the last `kv policy` command, and would advise undoing that command.
        guard view.clusterMap != nil, view.settings.mode != .standby else { return nil }
        guard configured != desiredPolicy, configured != view.state.overriddenPolicy else { return nil }
        let cause: String = view.state.policy == nil ? "is weaker than the current policy" : "kv policy has overridden,"
        return
            "The controller's configuration specifies \(Self.describe(configured)), which \(cause) and is not applied "
            + "automatically. To apply it, run \(Self.command(for: configured))"
    }

    /// A note that lists the nodes whose configured policy matches neither the controller's configuration nor the
    /// cluster's policy; `nil` if there are none.
    var unappliedOnNodesNote: String? {
        let expectedPolicies: [ReplicationPolicy] = [view.settings.policy, desiredPolicy]
        let policies: [ReplicationPolicy] = view.state.members.compactMap { view.heartbeats[$0.id]?.policy }
        guard view.clusterMap != nil, let other = policies.first(where: { !expectedPolicies.contains($0) }) else {
            return nil
        }
        let names: [String] = view.state.members.filter { view.heartbeats[$0.id]?.policy == other }.map(\.name)
        return "The cluster.replication setting of \(names.joined(separator: ", ")) differs from the controller's, and "
            + "is not applied. Copy the controller's setting, or apply this one: \(Self.command(for: other))"
    }

    private static func command(for policy: ReplicationPolicy) -> String {
        "kv policy --replicas \(policy.replicas) --write-quorum \(policy.write) --read-quorum \(policy.read)"
    }

    /// A note on why some partitions do not have the map's policy yet; `nil` if all partitions have the policy's
    /// replica count and quorum sizes.
    private func pendingChangeNote(in map: ClusterMap, alarm: MassFailureAlarm) -> String? {
        let replicas = min(map.policy.replicas, replicaCapacity)
        let pending = map.partitions.enumerated().filter { _, partition in
            // The previous member set stays in effect until the move ends.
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
                + "both the old and the new quorums. An empty replacement cannot vote; if a node will not return "
                + "with its data, run kv recover"
        }
        if alarm.isRaised { return "\(prefix) the failed nodes to return or the alarm to be acknowledged (kv alarm)" }
        let healthy = view.maximumReplicasPerPartition(
            on: view.state.members.filter { !$0.isDraining && view.detector.isLive($0.id) && !view.isDegraded($0.id) })
        if healthy < replicas, !pending.contains(where: \.element.isJoint) {
            return "\(prefix) \(replicas) healthy nodes (currently \(healthy))"
        }
        // Nodes that a recovery has dropped stay in a member set until other nodes can replace them.
        if pending.allSatisfy({ !$1.isJoint && $1.members.contains { map.node($0) == nil } }) {
            return "\(prefix) a node to take over their lost replicas. Bring one back, or add one"
        }
        return "\(prefix) replicas to synchronize, or for disk space (kv moves)"
    }

    /// Notes about a replication factor that cannot be met, and about configuration files with a different policy.
    func notes(alarm: MassFailureAlarm) -> [String] {
        guard let map = view.clusterMap else { return [] }
        let prefix: String =
            view.isolatesZones && replicaCapacity < map.policy.replicas
            ? "isolate_zones counts the nodes of a zone as one node. " : ""
        let remark: String? =
            map.policy == desiredPolicy ? map.policy.remark(nodes: replicaCapacity).map { prefix + $0 } : nil
        return [remark, pendingChangeNote(in: map, alarm: alarm), unappliedNote, unappliedOnNodesNote].compactMap { $0 }
    }

    /// The most replicas that a partition can have on the nodes that are not draining. With zone isolation, the nodes
    /// of a zone count as one.
    var replicaCapacity: Int { view.maximumReplicasPerPartition(on: view.state.members.filter { !$0.isDraining }) }

    private func isInEffect(_ policy: ReplicationPolicy, in partition: Membership, replicaCapacity: Int) -> Bool {
        !partition.isJoint && partition.members.count == min(policy.replicas, replicaCapacity)
            && (partition.quorum ?? view.clusterMap?.unsizedPolicy.quorum) == policy.quorum
    }

    static func describe(_ policy: ReplicationPolicy) -> String {
        "replication factor \(policy.replicas) (write quorum \(policy.write), read quorum "
            + "\(policy.read))"
    }
}
