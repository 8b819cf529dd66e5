public import KVProtocols

/// Detects failed nodes from heartbeats. It is deterministic and reads no clock: the caller passes the time, in
/// milliseconds of a monotonic clock.
///
/// A pause of the detector's own process does not count against the nodes: a gap between two calls of `step` that is
/// longer than `Limits.pauseThreshold` is ignored.
public struct FailureDetector: Sendable {
    public struct Limits: Hashable, Sendable {
        /// The milliseconds without a heartbeat after which a node is suspect. A suspect node still counts as live.
        public var suspectAfter: Int
        /// The milliseconds without a heartbeat after which a node is down.
        public var failAfter: Int
        /// How long a node must be down before its replicas are rebuilt on other nodes, in milliseconds.
        public var replaceAfter: Int
        /// How long a node must be up before rebalancing moves replicas to it, in milliseconds.
        public var stableAfter: Int
        /// The gap between two steps above which the detector assumes that its own process was paused, in milliseconds.
        public var pauseThreshold: Int

        public init(failAfter: Int = 3000, replaceAfter: Int = 5000) {
            suspectAfter = max(1, failAfter / 2)
            self.failAfter = failAfter
            self.replaceAfter = replaceAfter
            stableAfter = failAfter
            pauseThreshold = max(1000, failAfter / 2)
        }
    }

    public enum Condition: Hashable, Sendable {
        case up
        /// The node has missed heartbeats, but still counts as live.
        case suspect
        /// The node has sent no heartbeat for too long, or cannot make writes durable.
        case down
        /// The node has been down for so long that its replicas are rebuilt on other nodes.
        case lost

        /// Whether the node counts towards quorums, which it does while it is up or suspect.
        public var isLive: Bool { self == .up || self == .suspect }
    }

    public struct Status: Hashable, Sendable {
        public var condition: Condition
        /// The time of the node's last heartbeat, or else the time at which monitoring started.
        public var lastHeartbeatAt: Int
        /// The time at which the node last came up or went down.
        public var changedAt: Int
        /// Whether the node itself reports that it can't make writes durable.
        public var isFailing: Bool
    }

    /// A change that `step` or `recordHeartbeat` detected. Durations are in milliseconds. `isFailing` is `true` if the
    /// node itself reported that it cannot make writes durable.
    public enum Change: Hashable, Sendable {
        case failed(NodeID, silentFor: Int, isFailing: Bool)
        case needsReplacement(NodeID)
        case returned(NodeID, downFor: Int)
    }

    public let limits: Limits
    /// The nodes that are known to be running, but whose heartbeats cannot reach the controller. Missing heartbeats
    /// make these nodes suspect, but not down.
    package var knownRunningNodes: Set<NodeID> = []
    private var entries: [NodeID: Status] = [:]
    /// For each node that may be stopping, the time of the call of `expectStop`.
    private var expectedStops: [NodeID: Int] = [:]
    private var lastStepAt: Int?

    public init(limits: Limits = Limits()) {
        self.limits = limits
    }

    public func status(of node: NodeID) -> Status? { entries[node] }

    /// Whether the node counts towards quorums; `false` for a node that is not watched.
    public func isLive(_ node: NodeID) -> Bool { entries[node]?.condition.isLive ?? false }

    /// Whether the node has been up long enough to receive replicas from rebalancing.
    public func isStable(_ node: NodeID, now: Int) -> Bool {
        guard let entry = entries[node] else { return false }
        return entry.condition == .up && now - entry.changedAt >= limits.stableAfter
    }

    /// Begins to watch a node, as if it had just sent a heartbeat.
    public mutating func watch(_ node: NodeID, now: Int) {
        guard entries[node] == nil else { return }
        entries[node] = Status(condition: .up, lastHeartbeatAt: now, changedAt: now, isFailing: false)
    }

    /// Records that the node may be stopping. A heartbeat that arrives at least `stableAfter` later clears this
    /// expectation.
    package mutating func expectStop(of node: NodeID, now: Int) { expectedStops[node] = now }

    package func expectsStop(of node: NodeID) -> Bool { expectedStops[node] != nil }

    public mutating func forget(_ node: NodeID) {
        expectedStops[node] = nil
        entries[node] = nil
    }

    /// Records a heartbeat. A node that reports that it cannot make writes durable is marked as down immediately.
    public mutating func recordHeartbeat(_ node: NodeID, healthy: Bool, now: Int) -> Change? {
        watch(node, now: now)
        guard var entry = entries[node] else { return nil }
        defer { entries[node] = entry }
        entry.lastHeartbeatAt = max(entry.lastHeartbeatAt, now)
        entry.isFailing = !healthy
        if let since = expectedStops[node], now - since >= limits.stableAfter { expectedStops[node] = nil }
        switch (entry.condition.isLive, healthy) {
        case (true, true):
            entry.condition = .up
            return nil
        case (true, false):
            entry.condition = .down
            entry.changedAt = now
            return .failed(node, silentFor: 0, isFailing: true)
        case (false, true):
            let downFor = now - entry.changedAt
            entry.condition = .up
            entry.changedAt = now
            return .returned(node, downFor: downFor)
        case (false, false):
            return nil
        }
    }

    /// Advances the time, and returns the changes in order of node ID. O(nodes).
    public mutating func step(now: Int) -> [Change] {
        let gap = lastStepAt.map { now - $0 } ?? 0
        lastStepAt = now
        var changes: [Change] = []
        for node in entries.keys.sorted() {
            guard var entry = entries[node] else { continue }
            if gap > limits.pauseThreshold {
                entry.lastHeartbeatAt = min(now, entry.lastHeartbeatAt + gap)
                entry.changedAt = min(now, entry.changedAt + gap)
            }
            let heartbeatAge = now - entry.lastHeartbeatAt
            if entry.condition.isLive {
                if heartbeatAge >= limits.failAfter, !knownRunningNodes.contains(node) {
                    entry.condition = .down
                    entry.changedAt = now
                    changes.append(.failed(node, silentFor: heartbeatAge, isFailing: false))
                } else {
                    entry.condition = heartbeatAge >= limits.suspectAfter ? .suspect : .up
                }
            }
            if entry.condition == .down, now - entry.changedAt >= limits.replaceAfter {
                entry.condition = .lost
                changes.append(.needsReplacement(node))
            }
            entries[node] = entry
        }
        return changes
    }
}
