import KVProtocols

/// Decides whether a node trusts a controller. The controller must belong to the node's cluster, be the only controller
/// that responds, and have a map that is not older than the node's.
///
/// A controller that lost its data directory, or runs on an old copy of that directory, has outdated state. The node's
/// own state then takes precedence.
struct ControllerTrust: Sendable {
    /// Why a reply is ignored.
    enum Objection: Hashable, Sendable {
        case contested
        case foreign(UInt64)
        case outdated(UInt64)
    }

    /// If two controllers respond, one of them must be silent for this long before the other is trusted.
    static let silenceMilliseconds: UInt64 = 5_000
    private static let maximumResponders = 8

    /// The IDs (`HeartbeatReply.controller`) of the controllers that responded within `silenceMilliseconds`, most
    /// recent last.
    private var responders: [(number: UInt64, at: UInt64)] = []
    private(set) var isContested = false
    private var elected: (ballot: Ballot, at: UInt64)?

    /// Records the ballot of an embedded controller, and returns whether no newer controller is known. Ballots order
    /// embedded controllers, so responses from two of them are not a conflict. The newest ballot is forgotten after
    /// `silenceMilliseconds`, because restoring the controller's voters from backups lowers their ballots.
    mutating func follow(_ ballot: Ballot, now: UInt64) -> Bool {
        if let elected, ballot < elected.ballot, now < elected.at + Self.silenceMilliseconds { return false }
        (elected, responders, isContested) = ((ballot, now), [], false)
        return true
    }

    /// Records which controller process responded. A new ID means a restarted controller. An ID that reappears after a
    /// different ID means that two controllers are running.
    mutating func noteResponse(_ number: UInt64, now: UInt64) {
        responders.removeAll { now >= $0.at + Self.silenceMilliseconds }
        if let known = responders.firstIndex(where: { $0.number == number }) {
            if known < responders.count - 1 { isContested = true }
            responders.remove(at: known)
        }
        responders.append((number, now))
        if responders.count == 1 { isContested = false }
        if responders.count > Self.maximumResponders { responders.removeFirst() }
    }

    /// Returns why this reply is ignored; `nil` if it is trusted.
    /// - Parameters:
    ///   - cluster: the node's cluster; 0 while the node belongs to no cluster, or holds no cluster's data.
    ///   - epoch: the lowest acceptable map epoch.
    func objection(to reply: HeartbeatReply, cluster: UInt64, epoch: UInt64) -> Objection? {
        if isContested { return .contested }
        guard cluster != 0 else { return nil }
        if reply.cluster != cluster { return .foreign(reply.cluster) }
        // Releases of cluster level 5 do not send their map epoch.
        guard reply.verdict != .welcome, reply.fence == nil, let theirs = reply.mapEpoch, theirs < epoch else {
            return nil
        }
        return .outdated(theirs)
    }
}

extension ControllerTrust.Objection {
    /// Describes the problem and its remedy, for the status and the log.
    func explanation(cluster: UInt64, epoch: UInt64) -> String {
        switch self {
        case .contested:
            "two controllers are responding: stop one of them. Until then, this node keeps its current cluster map"
        case .foreign(let other):
            "the controller belongs to another cluster (\(other), this node's is \(cluster)), so the node ignores it. "
                + "Restore the controller's data directory, or run `kv recover` to rebuild it from the nodes"
        case .outdated(let theirs):
            "the controller has map epoch \(theirs), but this node has \(epoch): its data directory is an old copy, so the node ignores it. "
                + "Run `kv recover` to rebuild the cluster map from the nodes"
        }
    }
}
