import KVDocuments
import KVPlacement
import KVProtocols

/// The state that the verdict keeps between two calls, in memory only.
struct VerdictMemory {
    /// The longest planned change of leaders: an election, its repetition, and the operations in flight before them.
    private static let handoverMilliseconds = 2_000
    /// The longest pause between two moves of one plan.
    static let planningMilliseconds = 10_000
    /// The time that a person has to start the process of a node after adding it to the configuration.
    private static let joiningMilliseconds = 60_000

    var gaps: LeadGaps
    /// When the map last changed, and to which epoch.
    var map: (epoch: UInt64, since: Int)
    /// Until this time a configured node without a heartbeat counts as one that a person is adding.
    let addingUntil: Int
    /// The time since when each link between live nodes is missing.
    var missingLinks: [Link: Int] = [:]

    struct Link: Hashable {
        var from: NodeID
        var to: NodeID
    }

    /// - Parameter map: that of an earlier process.
    init(_ settings: ControllerSettings, map: ClusterMap?, now: Int) {
        gaps = LeadGaps(tolerated: Self.handoverMilliseconds + 2 * settings.heartbeatMilliseconds)
        self.map = (map?.epoch ?? 0, now)
        addingUntil = map == nil ? now : now + Self.joiningMilliseconds
    }
}

/// Distinguishes faults from planned changes in progress: moves, nodes that join, and nodes that are restarted. Keys
/// that can't be served are a fault whatever the reason.
extension Controller {
    /// To be called every 100 ms.
    func rememberForVerdict(now: Int) {
        verdictMemory.gaps.step(isLed: leaders().map { $0 != nil }, now: now)
        if let epoch = clusterMap?.epoch, epoch != verdictMemory.map.epoch { verdictMemory.map = (epoch, now) }
        var missing: [VerdictMemory.Link: Int] = [:]
        for node in state.members where detector.isLive(node.id) {
            for other in reports[node.id]?.unreachable ?? [] where detector.isLive(other) {
                let link = VerdictMemory.Link(from: node.id, to: other)
                missing[link] = verdictMemory.missingLinks[link] ?? now
            }
        }
        verdictMemory.missingLinks = missing
    }

    /// Whether a link between live nodes has been missing for so long that neither of them has just started, or has
    /// ended but still counts as live.
    func isLinkLost(from node: NodeID, to other: NodeID) -> Bool {
        guard let since = verdictMemory.missingLinks[VerdictMemory.Link(from: node, to: other)] else { return false }
        return clock.monotonic() - since >= settings.failAfterMilliseconds + 2 * settings.heartbeatMilliseconds
    }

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
        guard let policy = clusterMap?.unsizedPolicy else { return false }
        let heard = membership.everyone.filter { detector.status(of: $0)?.condition == .up }
        func isMissing(_ node: NodeID, by other: NodeID) -> Bool {
            reports[other]?.unreachable?.contains(node) == true
        }
        return heard.contains { candidate in
            let linked = heard.filter { !isMissing($0, by: candidate) && !isMissing(candidate, by: $0) }
            return membership.canWork(with: linked, policy: policy)
        }
    }

    /// Whether some members count as up only because this process has just begun.
    var hasUnheardMembers: Bool { state.members.contains { reports[$0.id] == nil && detector.isLive($0.id) } }

    /// Whether the node has reported that it stops, and its replicas have not been replaced yet.
    func isRestarting(_ node: NodeID) -> Bool {
        reports[node]?.isStopping == true && detector.status(of: node)?.condition == .down
            && detector.status(of: node)?.isFailing == false
    }

    /// Whether a person has just added the node to the configuration.
    func isBeingAdded(_ name: String) -> Bool {
        state.node(named: name) == nil && refusals[name] == nil && clock.monotonic() < verdictMemory.addingUntil
    }

    /// The partitions without a leader that no planned change explains, and whether some never had one.
    func unledPartitions() -> (lost: Int, areStarting: Bool) {
        guard let map = clusterMap else { return (0, false) }
        var (lost, areStarting) = (0, false)
        for (index, leader) in leaders().enumerated() where leader == nil {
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
        guard let map = clusterMap else { return (0, 0) }
        let wanted = min(map.policy.replicas, state.members.count { !$0.isDraining })
        let isMoving =
            map.partitions.contains(where: \.isJoint)
            || clock.monotonic() < verdictMemory.map.since + VerdictMemory.planningMilliseconds
        var (lost, growing) = (0, 0)
        for membership in map.partitions {
            // Nodes may be stopped for a while one after the other; two at once leave a partition without a spare copy.
            let missing = membership.everyone.filter { !detector.isLive($0) }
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
        var notes = state.members.filter { isRestarting($0.id) }.map { node in
            "\(node.name) was stopped. Its partitions will be re-replicated unless it restarts within "
                + "\(Controller.seconds(settings.replaceAfterMilliseconds))"
        }
        notes += settings.nodes.filter(isBeingAdded).map {
            "\($0) is configured but has not joined yet. Start it to add it to the cluster"
        }
        let growing = incompletePartitions().growing
        if growing > 0 {
            notes.append("Adding replicas to \(Controller.partitions(growing))")
        }
        return notes
    }
}
