import KVPlacement
import KVProtocols

/// An inquiry to all nodes of a cluster about what they hold.
struct Inquiry: Sendable {
    struct Answer: Sendable {
        var heartbeat: Heartbeat
        var holdings: Holdings
        /// Whether the controller has seen a newer state of the same folder.
        var isOlderThanKnown: Bool
    }

    let cluster: UInt64
    /// 0: nothing is changed yet.
    let fence: UInt64
    var answers: [String: Answer] = [:]
}

/// A person's choices for a recovery.
public struct RecoveryRequest: Hashable, Sendable {
    /// Whether to continue although the newest writes of some partitions may be missing.
    public var acceptsLoss: Bool
    /// The names of nodes whose data folders were restored from copies, where no other node remembers the newer state.
    public var restored: [String]
    /// Whether only to report what would happen.
    public var isRehearsal: Bool

    public init(acceptsLoss: Bool = false, restored: [String] = [], isRehearsal: Bool = false) {
        self.acceptsLoss = acceptsLoss
        self.restored = restored
        self.isRehearsal = isRehearsal
    }
}

extension Controller {
    /// The interval at which the controller checks whether all nodes have answered.
    private static let pollingMilliseconds = 20
    /// The time until the next heartbeat of a node that was asked.
    private static let askingMilliseconds = 50

    /// The question to a node that has not answered yet; `nil` when there is none.
    func question(to heartbeat: Heartbeat) -> HeartbeatReply? {
        guard let inquiry = recovery.inquiry, heartbeat.cluster == inquiry.cluster, heartbeat.level != nil,
            recovery.heard[heartbeat.name] != nil
        else {
            return nil
        }
        if let holdings = heartbeat.holdings, holdings.fence >= inquiry.fence {
            let known = inquiry.cluster == state.cluster ? state.node(named: heartbeat.name) : nil
            let isOlder = known.map { known in
                known.id == heartbeat.node && known.incarnation == heartbeat.incarnation
                    && (heartbeat.boot < known.boot || heartbeat.durable < known.durable)
            }
            recovery.inquiry?.answers[heartbeat.name] = Inquiry.Answer(
                heartbeat: heartbeat, holdings: holdings, isOlderThanKnown: isOlder ?? false)
            return nil
        }
        guard inquiry.answers[heartbeat.name] == nil else { return nil }
        return question(to: heartbeat, cluster: inquiry.cluster, fence: inquiry.fence)
    }

    /// Nodes that understand the question ignore the rest of the reply.
    private func question(to heartbeat: Heartbeat, cluster: UInt64, fence: UInt64) -> HeartbeatReply {
        var reply = HeartbeatReply(
            verdict: .welcome, cluster: cluster, node: heartbeat.node, nextMilliseconds: Controller.askingMilliseconds)
        reply.fence = fence
        return reply
    }

    /// Asks every node of the cluster that sends heartbeats, and waits for those that are up.
    /// - Throws: `.unavailable` when the surrounding task is cancelled.
    func inquire(_ cluster: UInt64, fence: UInt64) async throws(ControllerError) -> [String: Inquiry.Answer] {
        recovery.inquiry = Inquiry(cluster: cluster, fence: fence)
        let timeout = settings.failAfterMilliseconds + 2 * settings.heartbeatMilliseconds
        let end = clock.monotonic() + timeout
        while clock.monotonic() < end {
            let answers = recovery.inquiry?.answers ?? [:]
            let isComplete = !settings.nodes.isEmpty && settings.nodes.allSatisfy { answers[$0] != nil }
            // Right after a start the first heartbeats of live nodes may still be missing.
            let isEveryoneHeard = clock.monotonic() - startedAt >= timeout
            if isComplete || isEveryoneHeard && citizens(of: cluster).allSatisfy({ answers[$0] != nil }) { break }
            do {
                try await Task.sleep(for: .milliseconds(Controller.pollingMilliseconds))
            } catch {
                throw ControllerError(.unavailable, "The controller is stopping.")
            }
        }
        return recovery.inquiry?.answers ?? [:]
    }

    /// The names of the cluster's nodes that send heartbeats.
    func citizens(of cluster: UInt64) -> [String] {
        let now = clock.monotonic()
        return recovery.heard.filter {
            $0.value.heartbeat.cluster == cluster && now - $0.value.at < settings.failAfterMilliseconds
        }.keys.sorted()
    }

    /// The reply to a node whose folder was restored from a copy, until the node has taken its new incarnation from the
    /// map. The machine that the copy was made of doesn't know of the recovery, and stays outside.
    func renewal(of heartbeat: Heartbeat) -> HeartbeatReply? {
        guard let known = state.node(named: heartbeat.name), let renewal = known.renewal, heartbeat.node == known.id,
            heartbeat.incarnation == renewal.incarnation
        else { return nil }
        guard let holdings = heartbeat.holdings else {
            return question(to: heartbeat, cluster: state.cluster, fence: 0)
        }
        guard holdings.fence >= renewal.fence else {
            return refuse(
                heartbeat,
                "A copy of this data directory was restored elsewhere and now runs as \(heartbeat.name). Stop "
                    + "this process. Keep its directory until you are sure that its data is not needed.")
        }
        return HeartbeatReply(verdict: .welcome, cluster: state.cluster, node: heartbeat.node, map: clusterMap)
    }
}
