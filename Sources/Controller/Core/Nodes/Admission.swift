import KVEssentials
import KVPlacement
import KVProtocols

/// Decides whether the process behind a heartbeat is a member, may become one, or is rejected.
struct Admission {
    enum Decision: Equatable {
        /// The process is the cluster's registered node of that name.
        case member
        /// The process has accepted the node ID that it was offered.
        case offerAccepted(NodeID)
        /// The process must take a new node ID, for the given reason.
        case needsNewID(String)
        case rejected(String)
        /// The process's data directory was replaced or rolled back, and too few other nodes have sent a heartbeat to
        /// show that the cluster can do without the lost data. The process must not vote while the controller waits for
        /// them.
        case awaitingOtherNodes
        /// The process may run on a copy of the data directory of a node that is still running, so the decision is
        /// deferred.
        /// - Parameters:
        ///   - isOutdated: whether the process's data directory is not the node's latest. If so, the process must not
        ///     vote until the controller has decided.
        ///   - suspendsLinks: whether the process must suspend its links to its peers until the controller has decided.
        case postponed(isOutdated: Bool, suspendsLinks: Bool)
        /// The process runs on a copy of the data directory of a member that is still running.
        case copy
    }

    private struct Offer: Hashable {
        var id: NodeID
        var incarnation: UInt64
        var boot: UInt64
    }

    /// The node IDs that were offered but not yet accepted, by node name.
    private var offers: [String: Offer] = [:]
    private var duplicates = DuplicateDetector()
    /// The nodes that were rejected because their data directory is older than their last known state, while partitions
    /// depend on their data.
    private var outdatedNodes: Set<String> = []
    /// The nodes that were rejected because a node with a newer data directory has taken over their name.
    private(set) var supersededNodes: Set<String> = []
    /// The processes whose data directory is not the member's latest, by name. `since` is when the mismatch was first
    /// noticed.
    private var identityMismatches: [String: (incarnation: UInt64, boot: UInt64, since: Int)] = [:]
    private(set) var rejections = Rejections()

    /// The ID that has already been offered to the heartbeat's sender, if any.
    func offeredID(to heartbeat: Heartbeat) -> NodeID? {
        guard let offer = offers[heartbeat.name], offer.incarnation == heartbeat.incarnation,
            offer.boot == heartbeat.boot
        else { return nil }
        return offer.id
    }

    mutating func offer(_ id: NodeID, to heartbeat: Heartbeat) {
        offers[heartbeat.name] = Offer(id: id, incarnation: heartbeat.incarnation, boot: heartbeat.boot)
    }

    mutating func withdrawOffer(to name: String) { offers[name] = nil }

    /// Records that the heartbeat's sender is the member of that name.
    /// - Returns: whether the end of a rejection should be logged.
    mutating func admit(_ heartbeat: Heartbeat, _ view: ClusterView) -> Bool {
        if offers.removeValue(forKey: heartbeat.name)?.id == heartbeat.node { duplicates.forget(heartbeat.name) }
        outdatedNodes.remove(heartbeat.name)
        supersededNodes.remove(heartbeat.name)
        identityMismatches[heartbeat.name] = nil
        return rejections.recordAcceptance(heartbeat, now: view.now, quietPeriod: view.settings.failAfterMilliseconds)
    }

    /// Records that the heartbeat's sender was rejected.
    /// - Returns: whether the rejection should be logged.
    mutating func reject(_ heartbeat: Heartbeat, _ reason: String, now: Int) -> Bool {
        rejections.recordRejection(heartbeat, reason, now: now)
    }

    mutating func forget(_ name: String) {
        rejections.forget(name)
        duplicates.forget(name)
        offers[name] = nil
    }

    /// Why the heartbeat's sender may not be in this cluster, regardless of the age of its data directory; `nil` if it
    /// may.
    /// - Parameter hasConfiguredInvitation: see `Invitations.hasConfiguredInvitation`.
    func rejectionReason(for heartbeat: Heartbeat, _ view: ClusterView, hasConfiguredInvitation: Bool) -> String? {
        let name = heartbeat.name
        guard !name.isEmpty, name.utf8.count <= 255, !heartbeat.address.isEmpty else {
            return "A node needs a name of 1 to 255 bytes and an address."
        }
        // The stored settings may omit nodes of the cluster: after a recovery through a node that had joined with
        // `kv node --join`, they may list only that node. The next two conditions admit the omitted nodes.
        let isKnownToEmbeddedController =
            view.clusterMap?.system != nil && view.state.node(named: name)?.isRemoved == false
        let isDroppedConfiguredNode: Bool = view.clusterMap?.droppedNode(named: name)?.launch?.isJoined == false
        // `Invitations` checks the names of nodes with a ticket.
        guard
            heartbeat.ticket != nil || hasConfiguredInvitation || isKnownToEmbeddedController || isDroppedConfiguredNode
                || view.settings.nodes.isEmpty
                || view.settings.nodes.contains(name)
        else {
            if view.clusterMap?.system != nil, view.state.node(named: name) != nil {
                return
                    "\(name) was removed from the cluster. Stop the process, or admit it again with kv scale or kv invite."
            }
            return
                "The controller's configuration has no node named \(name). Add the node and restart the "
                + "controller, or start the node with kv node --join."
        }
        guard view.state.node(named: name) != nil || view.state.nodes.count < ControllerSettings.maximumNodes else {
            return "The node cannot join: the cluster has reached its limit of \(ControllerSettings.maximumNodes) "
                + "nodes."
        }
        if let level = view.clusterMap?.level, heartbeat.level ?? 0 < level {
            return Self.olderReleaseMessage(name)
        }
        // Require a zone only of new nodes. Rejecting existing nodes would make their partitions unavailable as soon as
        // `isolate_zones` is turned on.
        if view.settings.isolatesZones, heartbeat.zone.isEmpty, view.state.node(named: name)?.isRemoved != false {
            return "\(name) has no zone, which cluster.isolate_zones requires. Set its zone to the name of its machine."
        }
        guard !view.isFromAnotherCluster(heartbeat) else {
            return "The data directory of \(name) belongs to another cluster (ID \(heartbeat.cluster), expected "
                + "\(view.state.cluster)). To join this cluster, move the directory away and run kv rejoin. Keep it until you are "
                + "sure that its data is not needed."
        }
        return nil
    }

    static func olderReleaseMessage(_ name: String) -> String {
        "\(name) runs an older release than the cluster. Install the release that the other nodes run."
    }

    /// Compares the heartbeat's sender with the node record of the same name, and decides how to treat the sender.
    mutating func classify(_ heartbeat: Heartbeat, _ view: ClusterView, hasConfiguredInvitation: Bool, now: Int)
        throws(ControllerError)
        -> Decision
    {
        let name = heartbeat.name
        if let offer = offers[name], heartbeat.node == offer.id, heartbeat.cluster == view.state.cluster,
            heartbeat.incarnation == offer.incarnation
        {
            return .offerAccepted(offer.id)
        }
        guard let record = view.state.node(named: name) else { return .needsNewID("it is new") }
        // Nothing depends on a removed node's data, and the new ID makes the node move that data aside.
        if record.isRemoved, hasConfiguredInvitation { return .needsNewID("it was removed and is invited again") }
        if record.isRemoved, record.incarnation == heartbeat.incarnation {
            return .rejected(Invitations.removalMessage(of: name))
        }
        if record.retired.contains(heartbeat.incarnation) {
            supersededNodes.insert(name)
            return .rejected(
                "This data directory of \(name) has been replaced by a newer one. \(Advice.statusHint)")
        }
        if record.isRemoved { return .needsNewID("it is new") }
        let mismatch: String? = identityMismatch(record, heartbeat, view)
        switch duplicates.classify(heartbeat, of: record, isOutdated: mismatch != nil, view) {
        case .copy: return .copy
        case .duplicate:
            return .rejected(
                "Two processes are running as \(name); the first is at \(record.address). Stop one of them.")
        case .undecided: return try postpone(heartbeat, record, isOutdated: mismatch != nil, view)
        case nil: break
        }
        guard let reason = mismatch else {
            if heartbeat.boot > record.boot { duplicates.forget(name) }
            return .member
        }
        let since = recordMismatch(heartbeat, now: now)
        let dispensability = Dispensability(view, rejections: rejections)
        if case .noReadQuorum(let partition)? = dispensability?.obstacle(to: .rejoin(lossNoticedAt: since), record.id) {
            guard now - max(view.startedAt, since) >= view.settings.failAfterMilliseconds else {
                return .awaitingOtherNodes
            }
            outdatedNodes.insert(name)
            return .rejected(
                "\(name) cannot rejoin: \(reason), and partition \(partition) has no read quorum without it. "
                    + "Restore its latest data directory or bring back the other nodes. If neither is possible, run kv "
                    + "recover")
        }
        return .needsNewID(reason)
    }

    /// Why a process that claims the name can't be the member; `nil` when it can.
    private func identityMismatch(_ record: NodeRecord, _ heartbeat: Heartbeat, _ view: ClusterView) -> String? {
        if heartbeat.incarnation != record.incarnation { return "its data directory was wiped or replaced" }
        if heartbeat.node != record.id || heartbeat.cluster != view.state.cluster {
            return "its data directory predates its node ID \(record.id)"
        }
        if heartbeat.boot < record.boot {
            return "its data directory was rolled back from boot \(record.boot) to \(heartbeat.boot)"
        }
        if heartbeat.durable < record.durable {
            return "its data directory was rolled back from journal position \(record.durable) to "
                + "\(heartbeat.durable)"
        }
        if heartbeat.isRolledBack { return "its data directory was rolled back: a peer remembers a later state" }
        return nil
    }

    /// Whether the process uses a member's data directory, or a copy of it, while that member is sending heartbeats.
    func mayBeCopy(_ heartbeat: Heartbeat, _ view: ClusterView) -> Bool {
        guard let record = view.state.node(named: heartbeat.name), record.incarnation == heartbeat.incarnation,
            heartbeat.cluster == view.state.cluster, view.heartbeats[record.id] != nil
        else { return false }
        return DuplicateDetector.isRival(
            heartbeat, of: record, isOutdated: identityMismatch(record, heartbeat, view) != nil, view)
    }

    /// Defers the decision about a process that may be a copy.
    /// - Throws: `.notReady` if the process needs no restrictions while it waits and only has to retry.
    private mutating func postpone(_ heartbeat: Heartbeat, _ record: NodeRecord, isOutdated: Bool, _ view: ClusterView)
        throws(ControllerError) -> Decision
    {
        guard heartbeat.incarnation == record.incarnation else {
            throw ControllerError(
                .notReady, "Another process recently sent a heartbeat as \(record.name). Retry shortly.")
        }
        if isOutdated { _ = recordMismatch(heartbeat, now: view.now) }
        // Suspend the sender's peer links only if the process that is accepted under this name has sent a heartbeat.
        // Without such a heartbeat, the sender may have helped to elect this controller, over the very links that would
        // be suspended.
        let suspendsLinks: Bool =
            (isOutdated || heartbeat.address != record.address) && view.heartbeats[record.id] != nil
        return .postponed(isOutdated: isOutdated, suspendsLinks: suspendsLinks)
    }

    /// Records a process whose data directory is not the member's latest.
    /// - Returns: when the mismatch was first noticed.
    private mutating func recordMismatch(_ heartbeat: Heartbeat, now: Int) -> Int {
        if let mismatch = identityMismatches[heartbeat.name], mismatch.incarnation == heartbeat.incarnation,
            mismatch.boot == heartbeat.boot
        {
            return mismatch.since
        }
        identityMismatches[heartbeat.name] = (heartbeat.incarnation, heartbeat.boot, now)
        return now
    }

    /// Why rejected nodes make `kv recover` necessary; empty when they don't.
    func recoveryReasons(_ view: ClusterView) -> [String] {
        guard let map = view.clusterMap, view.now - view.startedAt >= view.settings.failAfterMilliseconds else {
            return []
        }
        let outdatedNodes = outdatedNodes.filter { rejections[$0] != nil }.sorted()
        guard !outdatedNodes.isEmpty else { return [] }
        let unreadableCount = map.partitions.enumerated().count { partition, membership in
            let intact = membership.everyone.filter { isIntact($0, view) && !view.isQuarantined($0, in: partition) }
            return !membership.isReadQuorum(intact, policy: map.unsizedPolicy)
        }
        guard unreadableCount > 0 else { return [] }
        return [
            "The data directories of \(outdatedNodes.joined(separator: ", ")) are outdated, and "
                + "\(Wording.partitions(unreadableCount)) cannot be read without them. Restore the latest directories or "
                + "bring back the nodes that are down. If neither is possible, run kv recover"
        ]
    }

    /// Whether a member has sent a heartbeat since this controller started, is up, and has the expected data directory.
    private func isIntact(_ node: NodeID, _ view: ClusterView) -> Bool {
        view.detector.isLive(node) && view.heartbeats[node] != nil && rejections[view.name(of: node)] == nil
    }

    func checkInvariants(_ state: ControllerState) -> [String] {
        offers.filter { _, offer in
            offer.id.rawValue >= state.nextNode || state.nodes.contains { $0.id == offer.id }
        }.keys.sorted().map { "the ID offered to \($0) is in use or was never reserved" }
    }
}
