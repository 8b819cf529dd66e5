import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols

/// Distinguishes faults from planned changes in progress: elections, and nodes that join or leave. Unavailable keys are
/// always a fault, whatever the reason.
struct PlannedChanges {
    let view: ClusterView
    let healthHistory: HealthHistory
    let rejections: Rejections

    /// The state of a partition without a leader: `.moving` during a planned leader change, and otherwise
    /// `.leaderless`.
    func leaderlessState(_ partition: Int, _ membership: Membership) -> PartitionsDocument.State {
        guard healthHistory.leadershipGaps.hadLeader(partition), !healthHistory.leadershipGaps.isFaulty(partition),
            canElect(membership)
        else {
            return .leaderless
        }
        return .moving
    }

    /// Whether the members with a recent heartbeat and links to each other are enough to elect a leader.
    private func canElect(_ membership: Membership) -> Bool {
        guard let policy = view.clusterMap?.unsizedPolicy else { return false }
        let upMembers = membership.everyone.filter { view.detector.status(of: $0)?.condition == .up }
        func isUnreachable(_ node: NodeID, from other: NodeID) -> Bool {
            view.heartbeats[other]?.unreachable?.contains(node) == true
        }
        return upMembers.contains { candidate in
            let linked = upMembers.filter { !isUnreachable($0, from: candidate) && !isUnreachable(candidate, from: $0) }
            return membership.canWork(with: linked, policy: policy)
        }
    }

    /// Whether this controller has not yet seen every partition working, or is still waiting for the first heartbeat of
    /// a member that is presumed up.
    func isStarting(_ assessment: Assessment) -> Bool {
        assessment.partitions.contains(where: \.isStarting)
            || view.state.members.contains { view.heartbeats[$0.id] == nil && view.detector.isLive($0.id) }
    }

    /// Whether the node has been drained for its removal, and has reported that it is stopping.
    func isLeaving(_ node: NodeID) -> Bool {
        view.heartbeats[node]?.isStopping == true && view.state.members.contains { $0.id == node && $0.isRemoving }
            && view.replicaCount(node) == 0
    }

    /// Whether an operator has just added the node to the configuration.
    func isBeingAdded(_ name: String) -> Bool {
        view.state.node(named: name) == nil && rejections[name] == nil && view.now < healthHistory.joinDeadline
    }

    /// Notes about planned changes in progress.
    func changeNotes(_ assessment: Assessment) -> [String] {
        // Skip the nodes that a recovery has dropped. They must not simply be started, and get separate advice.
        var notes = view.settings.nodes.filter { isBeingAdded($0) && view.clusterMap?.droppedNode(named: $0) == nil }
            .map {
                "\($0) is configured but has not joined yet. Start it to add it to the cluster, or run kv remove \($0)"
            }
        let growing = assessment.partitions.count(where: \.isGrowing)
        if growing > 0 {
            notes.append("Adding replicas to \(Wording.partitions(growing))")
        }
        return notes
    }
}
