import KVDocuments
import KVPlacement
import KVProtocols

/// Why the controller must not decide anything before a person says so with `kv recover`.
enum RecoveryNeed: Hashable, Sendable {
    /// These nodes belong to a cluster that the folder doesn't know: the folder is lost, or belongs to another cluster.
    case unknownCluster(nodes: [String])
    /// A node has a newer map than the folder.
    case oldFolder(node: String, theirs: UInt64, ours: UInt64)
    /// A node has a different map of an epoch that the folder also has.
    case otherMap(node: String, epoch: UInt64)
    /// A recovery was begun, and these nodes now accept no other maps.
    case unfinished(nodes: [String])
    case underWay

    var reason: String {
        switch self {
        case .unknownCluster(let nodes):
            "\(nodes.joined(separator: ", ")) \(nodes.count == 1 ? "holds" : "hold") data of a cluster "
                + "that is unknown to the controller. The nodes continue to serve requests, but re-replication "
                + "and rebalancing are paused. Restore the controller's data directory, or rebuild the cluster "
                + "map from the nodes with kv recover"
        case .oldFolder(let node, let theirs, let ours):
            "The controller's data directory is outdated: it has map epoch \(ours), but \(node) has epoch "
                + "\(theirs). The nodes continue to serve requests, but re-replication and rebalancing are "
                + "paused. Restore the latest data directory, or rebuild the cluster map from the nodes with kv "
                + "recover"
        case .otherMap(let node, let epoch):
            "Another controller is using a copy of this controller's data directory: \(node) has a "
                + "different map for epoch \(epoch). This controller has stopped making changes. Stop the other "
                + "controller, then run kv recover"
        case .unfinished(let nodes):
            "A recovery was interrupted. Until it completes, no other changes are accepted by "
                + "\(nodes.joined(separator: ", ")). Run kv recover again"
        case .underWay:
            "A recovery is in progress (kv recover). Other changes are paused"
        }
    }

    var error: ControllerError { ControllerError(.unavailable, reason) }
}

/// The controller's knowledge of nodes that don't match its folder.
struct RecoveryState: Sendable {
    /// Distinguishes this process from any other controller that answers nodes.
    let number = UInt64.random(in: 1...UInt64(Int64.max))
    /// The first proof that the folder is not the newest; it stays until a recovery.
    var conflict: RecoveryNeed?
    /// The newest heartbeat of every node, members or not, by name.
    var heard: [String: (heartbeat: Heartbeat, at: Int)] = [:]
    /// The nodes that belong to another cluster, and the time since when there are any.
    var strangers: Set<String> = []
    var strangersSince: Int?
    /// The questions of a recovery under way.
    var inquiry: Inquiry?
    /// Nodes that were refused because their folder is older than what is known of them, and partitions depend on it.
    var outdated: Set<String> = []
    /// Processes whose folders are not the members' latest, by name, and since when that is known.
    var doubts: [String: (incarnation: UInt64, boot: UInt64, since: Int)] = [:]
    /// The need for recovery that was reported to people.
    var announced: RecoveryNeed?
    /// Checksums of the newest maps of this process, oldest first.
    var published: [(epoch: UInt64, checksum: UInt32)] = []

    static let maximumPublished = 32

    /// Records a process whose folder is not the member's latest.
    /// - Returns: when that was first noticed.
    mutating func doubt(_ heartbeat: Heartbeat, now: Int) -> Int {
        if let known = doubts[heartbeat.name], known.incarnation == heartbeat.incarnation, known.boot == heartbeat.boot
        {
            return known.since
        }
        doubts[heartbeat.name] = (heartbeat.incarnation, heartbeat.boot, now)
        return now
    }

    /// After a recovery the folder and the nodes match again.
    mutating func forgetConflicts() {
        doubts = [:]
        (conflict, announced, strangers, strangersSince, outdated, published) = (nil, nil, [], nil, [], [])
    }
}

/// Handles a controller whose folder was lost, or is an old copy, while nodes are serving.
extension Controller {
    var recoveryNeed: RecoveryNeed? {
        if let inquiry = recovery.inquiry, inquiry.fence > 0 { return .underWay }
        if let conflict = recovery.conflict { return conflict }
        // A controller with members of its own knows that the others are strangers, and refuses them.
        guard !recovery.strangers.isEmpty, clusterMap == nil || reports.isEmpty else { return nil }
        return .unknownCluster(nodes: recovery.strangers.sorted())
    }

    /// Whether the folder must not decide for the cluster.
    var isRolledBack: Bool { recoveryNeed != nil }

    /// Compares a node's heartbeat with the folder.
    func compare(_ heartbeat: Heartbeat, now: Int) {
        let name = heartbeat.name
        guard settings.nodes.isEmpty || settings.nodes.contains(name) || state.node(named: name) != nil,
            recovery.heard[name] != nil || recovery.heard.count < ControllerSettings.maximumNodes
        else { return }
        recovery.heard[name] = (heartbeat, now)
        if heartbeat.cluster == state.cluster { noteMap(of: heartbeat) }
        if isForeign(heartbeat) { recovery.strangers.insert(name) } else { recovery.strangers.remove(name) }
        recovery.strangersSince = recovery.strangers.isEmpty ? nil : recovery.strangersSince ?? now
        announceNeed(now: now)
    }

    /// Whether the node's data is of another cluster. Without a map it holds nothing. Programs of level 5 are not asked
    /// to prove that, because they would delete their data.
    func isForeign(_ heartbeat: Heartbeat) -> Bool {
        heartbeat.cluster != 0 && heartbeat.cluster != state.cluster
            && (heartbeat.mapEpoch > 0 || heartbeat.level == nil)
    }

    private func noteMap(of heartbeat: Heartbeat) {
        guard recovery.conflict == nil else { return }
        let ours = clusterMap?.epoch ?? 0
        if let fence = heartbeat.holdings?.fence, fence > ours, recovery.inquiry == nil {
            recovery.conflict = .unfinished(nodes: [heartbeat.name])
        } else if heartbeat.mapEpoch > ours {
            recovery.conflict = .oldFolder(node: heartbeat.name, theirs: heartbeat.mapEpoch, ours: ours)
        } else if let map = clusterMap, let theirs = heartbeat.mapChecksum {
            if recovery.published.last?.epoch != map.epoch {
                recovery.published.append((map.epoch, map.checksum))
                if recovery.published.count > RecoveryState.maximumPublished { recovery.published.removeFirst() }
            }
            let known = recovery.published.last { $0.epoch == heartbeat.mapEpoch }
            if let known, known.checksum != theirs {
                recovery.conflict = .otherMap(node: heartbeat.name, epoch: heartbeat.mapEpoch)
            }
        }
    }

    /// Notifies people once. After a start the first node heard may be a stranger among members, which is not worth
    /// reporting yet.
    private func announceNeed(now: Int) {
        let need = recoveryNeed
        guard need != .underWay else { return }
        if let need, recovery.announced == nil {
            guard recovery.conflict != nil || now - (recovery.strangersSince ?? now) >= settings.heartbeatMilliseconds
            else { return }
            recovery.announced = need
            log(.alarmRaised, .error, need.reason)
        } else if need == nil, recovery.announced != nil {
            recovery.announced = nil
            log(.alarmCleared, .info, "The controller's state matches the nodes again")
        }
    }

    /// The reply while the folder must not decide for the cluster: the node continues unchanged.
    func bide(_ heartbeat: Heartbeat, _ need: RecoveryNeed, now: Int) throws(ControllerError) -> HeartbeatReply {
        guard heartbeat.cluster != 0, heartbeat.cluster == state.cluster || isForeign(heartbeat) else {
            throw need.error
        }
        // A node refused for its folder still has that folder.
        if let reason = refusals[heartbeat.name] { return refuse(heartbeat, reason) }
        if heartbeat.cluster == state.cluster, let known = state.node(named: heartbeat.name), !known.isRemoved,
            known.id == heartbeat.node,
            known.incarnation == heartbeat.incarnation
        {
            try welcome(heartbeat, now: now)
        }
        return HeartbeatReply(verdict: .welcome, cluster: state.cluster, node: heartbeat.node)
    }

    // MARK: What people see

    /// Why `kv recover` is needed, in sentences; empty when it isn't.
    func recoveryReasons() -> [String] {
        if let need = recoveryNeed { return [need.reason] }
        guard let map = clusterMap, clock.monotonic() - startedAt >= settings.failAfterMilliseconds else { return [] }
        let outdated = recovery.outdated.filter { refusals[$0] != nil }.sorted()
        guard !outdated.isEmpty else { return [] }
        let stuck = map.partitions.enumerated().count { partition, membership in
            let intact = membership.everyone.filter { isSound($0) && !isQuarantined($0, in: partition) }
            return !membership.isReadQuorum(intact, policy: map.unsizedPolicy)
        }
        guard stuck > 0 else { return [] }
        return [
            "The data directories of \(outdated.joined(separator: ", ")) are outdated, and "
                + "\(Controller.partitions(stuck)) cannot be read without them. Restore the latest directories "
                + "or start the nodes that are down. If neither is possible, run kv recover"
        ]
    }

    /// Whether a member has sent a heartbeat since this process started, is up, and has the expected folder.
    func isSound(_ node: NodeID) -> Bool {
        detector.isLive(node) && reports[node] != nil && refusals[name(of: node)] == nil
    }

    /// Nodes that serve but are no members here, for forwarded requests.
    func servingStrangers() -> [NodeEndpoint] {
        guard recoveryNeed != nil else { return [] }
        let now = clock.monotonic()
        return recovery.strangers.sorted().compactMap { name in
            guard let (heartbeat, heardAt) = recovery.heard[name], now - heardAt < settings.failAfterMilliseconds else {
                return nil
            }
            return NodeEndpoint(name: name, address: heartbeat.address)
        }
    }

    /// A configured node that belongs to another cluster, as long as that may be the controller's fault.
    func stranger(_ name: String) -> NodeDocument? {
        guard recoveryNeed != nil, recovery.strangers.contains(name), let (heartbeat, heardAt) = recovery.heard[name]
        else {
            return nil
        }
        let silent = max(0, clock.monotonic() - heardAt)
        let isUp = silent < settings.failAfterMilliseconds
        let reason =
            isUp
            ? "It belongs to a cluster that is unknown to the controller."
            : "It has sent no heartbeat for \(silent / 1000) s."
        var answer = NodeDocument(
            name: name, state: isUp ? .up : .down, reasons: [reason],
            weight: heartbeat.weight ?? PlacementNode.standardWeight)
        answer.id = heartbeat.node.rawValue
        (answer.address, answer.peerAddress) = (heartbeat.address, heartbeat.peerAddress)
        (answer.zone, answer.backend, answer.version) = (heartbeat.zone, heartbeat.backend, heartbeat.version)
        (answer.keys, answer.bytesOnDisk) = (heartbeat.keys, heartbeat.bytesOnDisk)
        (answer.leading, answer.lastHeartbeatMsAgo) = (heartbeat.leading.count, silent)
        (answer.incarnation, answer.boot) = (String(heartbeat.incarnation, radix: 16), heartbeat.boot)
        return answer
    }

    /// Remarks about data that nodes have set aside, which people may remove.
    func asideNotes() -> [String] {
        state.members.compactMap { member in
            guard let folders = reports[member.id]?.setAside, !folders.isEmpty else { return nil }
            return
                "\(member.name) keeps its previous data in \(folders.joined(separator: ", ")). Delete it after "
                + "you have verified that no data is missing"
        }
    }
}
