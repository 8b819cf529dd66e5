public import KVProtocols

/// Tracks the offsets of the nodes' wall clocks from the controller's clock, measured from their heartbeats. It reads
/// no clock itself: the time is an input.
///
/// A heartbeat carries the time at which it was sent, so a delayed heartbeat makes a clock appear to be behind, and
/// never ahead. The highest offset of the last few seconds is used, because it comes from the fastest heartbeat.
public struct ClockOffsets: Sendable {
    /// The length of a measurement window. An offset is used for at least one window, and at most two.
    private static let windowMilliseconds = 2_000

    private struct Entry {
        var highest: Int
        var before: Int?
        var since: Int
    }

    /// A clock that differs too much from the other clocks. If `isCertain` is `false`, either this clock or the
    /// controller's clock may be the wrong one.
    public struct Deviation: Hashable, Sendable {
        /// The node, or `nil` for the controller.
        public var node: NodeID?
        /// The deviation, which is positive if the clock is ahead. It is relative to the majority of the clocks, or to
        /// the controller's clock if no majority agrees.
        public var milliseconds: Int
        /// Whether a majority of the clocks agree. Otherwise it is unknown which clock is correct.
        public var isCertain: Bool
    }

    private var entries: [NodeID: Entry] = [:]

    public init() {}

    /// Records the offset that was measured from one heartbeat.
    /// - Parameters:
    ///   - ahead: the node's clock minus the controller's clock, in milliseconds.
    ///   - now: the time of a monotonic clock, in milliseconds.
    public mutating func note(_ node: NodeID, ahead: Int, now: Int) {
        guard var entry = entries[node], now - entry.since < 2 * Self.windowMilliseconds else {
            entries[node] = Entry(highest: ahead, since: now)
            return
        }
        if now - entry.since >= Self.windowMilliseconds {
            entry = Entry(highest: ahead, before: entry.highest, since: now)
        }
        entry.highest = max(entry.highest, ahead)
        entries[node] = entry
    }

    public mutating func forget(_ node: NodeID) { entries[node] = nil }

    /// Returns the clocks that differ from the majority by more than `toleranceMilliseconds`, among `nodes` and the
    /// controller. They are in the order of `nodes`, with the controller last. O(nodes log nodes).
    public func deviations(of nodes: [NodeID], toleranceMilliseconds: Int) -> [Deviation] {
        let ahead = nodes.compactMap { node in
            entries[node].map { (node: node, milliseconds: max($0.highest, $0.before ?? $0.highest)) }
        }
        let all = (ahead.map(\.milliseconds) + [0]).sorted()
        let middle = all[all.count / 2]
        let isCertain = 2 * all.count { abs($0 - middle) <= toleranceMilliseconds } > all.count
        let reference = isCertain ? middle : 0
        return (ahead.map { (Optional($0.node), $0.milliseconds) } + [(nil, 0)]).compactMap { node, milliseconds in
            guard abs(milliseconds - reference) > toleranceMilliseconds else { return nil }
            return Deviation(node: node, milliseconds: milliseconds - reference, isCertain: isCertain)
        }
    }
}
