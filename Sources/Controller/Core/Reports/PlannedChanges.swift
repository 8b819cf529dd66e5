import KVDocuments
import KVPlacement
import KVProtocols

/// Distinguishes faults from planned changes in progress: moves, nodes that join, and nodes that are restarted. Keys
/// that can't be served are a fault whatever the reason.
struct PlannedChanges {
    let view: ClusterView
    let verdictMemory: VerdictMemory
    let rejections: Rejections

    /// The state of a partition without a leader.
    func leaderlessState(_ partition: Int, _ membership: Membership) -> PartitionsDocument.State {
        guard verdictMemory.gaps.wasLed(partition), !verdictMemory.gaps.isFault(partition), canElect(membership)
        else {
            return .leaderless
        }
        return .moving
    }

    /// Whether the members with a recent heartbeat and links to each other are enough to elect a leader.
    private func canElect(_ membership: Membership) -> Bool {
        guard let policy = view.clusterMap?.unsizedPolicy else { return false }
        let heard = membership.everyone.filter { view.detector.status(of: $0)?.condition == .up }
        func isMissing(_ node: NodeID, by other: NodeID) -> Bool {
            view.reports[other]?.unreachable?.contains(node) == true
        }
        return heard.contains { candidate in
            let linked = heard.filter { !isMissing($0, by: candidate) && !isMissing(candidate, by: $0) }
            return membership.canWork(with: linked, policy: policy)
        }
    }

    /// Whether some members count as up only because this process has just begun.
    var hasUnheardMembers: Bool {
        view.state.members.contains { view.reports[$0.id] == nil && view.detector.isLive($0.id) }
    }

    /// Whether the node has reported that it stops, and its replicas have not been replaced yet.
    func isRestarting(_ node: NodeID) -> Bool {
        view.reports[node]?.isStopping == true && view.detector.status(of: node)?.condition == .down
            && view.detector.status(of: node)?.isFailing == false
    }

    /// Whether a person has just added the node to the configuration.
    func isBeingAdded(_ name: String) -> Bool {
        view.state.node(named: name) == nil && rejections[name] == nil && view.now < verdictMemory.addingUntil
    }

    /// The partitions without a leader that no planned change explains, and whether some never had one.
    func unledPartitions() -> (lost: Int, areStarting: Bool) {
        guard let map = view.clusterMap else { return (0, false) }
        var (lost, areStarting) = (0, false)
        for (index, leader) in view.leaders().enumerated() where leader == nil {
            guard leaderlessState(index, map.partitions[index]) == .leaderless else { continue }
            if verdictMemory.gaps.wasLed(index) || verdictMemory.gaps.isFault(index) {
                lost += 1
            } else {
                areStarting = true
            }
        }
        return (lost, areStarting)
    }

    /// The numbers of partitions that lack copies: those that lost one, and those that are getting more than they had.
    func incompletePartitions() -> (lost: Int, growing: Int) {
        guard let map = view.clusterMap else { return (0, 0) }
        let wanted = min(map.policy.replicas, PolicyStatus(view: view).takers)
        let isMoving =
            map.partitions.contains(where: \.isJoint)
            || view.now < verdictMemory.map.since + VerdictMemory.planningMilliseconds
        var (lost, growing) = (0, 0)
        for membership in map.partitions {
            // Nodes may be stopped for a while one after the other; two at once leave a partition without a spare copy.
            let missing = membership.everyone.filter { !view.detector.isLive($0) }
            if missing.count > 1 || !missing.allSatisfy(isRestarting) {
                lost += 1
            } else if membership.members.count < wanted {
                if isMoving { growing += 1 } else { lost += 1 }
            }
        }
        return (lost, growing)
    }

    /// Remarks about planned changes in progress.
    func changeNotes() -> [String] {
        var notes = view.state.members.filter { isRestarting($0.id) }.map { node in
            "\(node.name) was stopped. Its partitions will be re-replicated unless it restarts within "
                + "\(Wording.seconds(view.settings.replaceAfterMilliseconds))"
        }
        notes += view.settings.nodes.filter(isBeingAdded).map {
            "\($0) is configured but has not joined yet. Start it to add it to the cluster"
        }
        let growing = incompletePartitions().growing
        if growing > 0 {
            notes.append("Adding replicas to \(Wording.partitions(growing))")
        }
        return notes
    }
}
