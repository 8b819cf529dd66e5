import KVProtocols

/// Decides whether a node trusts a controller. The controller must belong to the node's cluster, be the only controller
/// that responds, and have a map that is not older than the node's.
///
/// A controller that lost its data directory, or runs on an old copy of that directory, has outdated state. The node's
/// own state then takes precedence.
struct ControllerTrust: Sendable {
    /// Why a reply is ignored.
    enum DistrustReason: Hashable, Sendable {
        case twoControllers
        /// The controller belongs to the cluster with this ID.
        case otherCluster(UInt64)
        /// The controller's map has this epoch, which is lower than the node accepts.
        case outdatedMap(UInt64)
    }

    /// If two controllers respond, one of them must be silent for this long before the other is trusted.
    static let silenceTimeoutMilliseconds: UInt64 = 5_000
    private static let maximumResponders = 8

    /// The IDs (`HeartbeatReply.controller`) of the controllers that responded within `silenceTimeoutMilliseconds`,
    /// most recent last.
    private var responders: [(controllerID: UInt64, at: UInt64)] = []
    private(set) var hasTwoControllers = false
    private var newestElected: (ballot: Ballot, at: UInt64)?

    /// Records the ballot of an embedded controller, and returns whether to accept its reply: `false` if a controller
    /// with a higher ballot has responded recently. Ballots order embedded controllers, so responses from two of them
    /// are not a conflict. The highest ballot is forgotten after `silenceTimeoutMilliseconds`, because ballots decrease
    /// if the nodes that elect the controller are restored from copies of their data directories.
    mutating func acceptBallot(_ ballot: Ballot, now: UInt64) -> Bool {
        if let newestElected, ballot < newestElected.ballot, now < newestElected.at + Self.silenceTimeoutMilliseconds {
            return false
        }
        (newestElected, responders, hasTwoControllers) = ((ballot, now), [], false)
        return true
    }

    /// Records which controller process responded. A new ID means a restarted controller. An ID that reappears after a
    /// different ID means that two controllers are running.
    mutating func recordResponse(_ controllerID: UInt64, now: UInt64) {
        responders.removeAll { now >= $0.at + Self.silenceTimeoutMilliseconds }
        if let index = responders.firstIndex(where: { $0.controllerID == controllerID }) {
            if index < responders.count - 1 { hasTwoControllers = true }
            responders.remove(at: index)
        }
        responders.append((controllerID, now))
        if responders.count == 1 { hasTwoControllers = false }
        if responders.count > Self.maximumResponders { responders.removeFirst() }
    }

    /// Returns why this reply is ignored; `nil` if it is trusted.
    /// - Parameters:
    ///   - cluster: the node's cluster; 0 while the node belongs to no cluster, or holds no cluster's data.
    ///   - minimumEpoch: the lowest acceptable map epoch.
    func distrustReason(for reply: HeartbeatReply, cluster: UInt64, minimumEpoch: UInt64) -> DistrustReason? {
        if hasTwoControllers { return .twoControllers }
        guard cluster != 0 else { return nil }
        if reply.cluster != cluster { return .otherCluster(reply.cluster) }
        guard reply.verdict != .welcome, reply.fence == nil, let controllerEpoch = reply.mapEpoch,
            controllerEpoch < minimumEpoch
        else {
            return nil
        }
        return .outdatedMap(controllerEpoch)
    }
}

extension ControllerTrust.DistrustReason {
    /// Describes the problem and its remedy, for the status and the log.
    func explanation(cluster: UInt64, minimumEpoch: UInt64) -> String {
        switch self {
        case .twoControllers:
            "two controllers are responding: stop one of them. Until then, this node keeps its current cluster map"
        case .otherCluster(let other):
            "the controller belongs to another cluster (\(other), this node's is \(cluster)), so the node ignores it. "
                + "Restore the controller's data directory, or run `kv recover` to rebuild it from the nodes"
        case .outdatedMap(let controllerEpoch):
            "the controller has map epoch \(controllerEpoch), but this node has \(minimumEpoch): its data directory is an old copy, so the node ignores it. "
                + "Run `kv recover` to rebuild the cluster map from the nodes"
        }
    }
}
