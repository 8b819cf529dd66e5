public import KVProtocols

/// Tracks the offsets of the nodes' wall clocks from the controller's clock, measured from their heartbeats. It reads
/// no clock itself: the time is an input.
///
/// A heartbeat carries the time at which it was sent, so a delayed heartbeat makes a clock appear to be behind, and
/// never ahead. The highest offset of the last few seconds is used, because it comes from the heartbeat with the least
/// delay.
public struct ClockOffsets: Sendable {
    /// The length of a measurement window. While heartbeats arrive, an offset is used for one to two windows.
    private static let windowMilliseconds = 2_000

    private struct Entry {
        var highestOffset: Int
        var previousHighestOffset: Int?
        var windowStartedAt: Int
    }

    /// A clock that differs too much from the other clocks. If `hasMajority` is `false`, either this clock or the
    /// controller's clock may be the wrong one.
    public struct Deviation: Hashable, Sendable {
        /// The node, or `nil` for the controller.
        public var node: NodeID?
        /// The deviation, which is positive if the clock is ahead. It is relative to the majority of the clocks, or to
        /// the controller's clock if no majority agrees.
        public var milliseconds: Int
        /// Whether a majority of the clocks agree. Otherwise it is unknown which clock is correct.
        public var hasMajority: Bool
    }

    private var entries: [NodeID: Entry] = [:]

    public init() {}

    /// Records the offset that was measured from one heartbeat.
    /// - Parameters:
    ///   - offset: the node's clock minus the controller's clock, in milliseconds.
    ///   - now: the time of a monotonic clock, in milliseconds.
    public mutating func record(_ node: NodeID, offset: Int, now: Int) {
        guard var entry = entries[node], now - entry.windowStartedAt < 2 * Self.windowMilliseconds else {
            // The first heartbeat after a silence may be as old as the silence, so the earlier offset is kept as a
            // lower bound. A clock that was ahead may have been corrected meanwhile.
            let lowerBound: Int? = entries[node].map { min($0.highestOffset, 0) }
            entries[node] = Entry(highestOffset: offset, previousHighestOffset: lowerBound, windowStartedAt: now)
            return
        }
        if now - entry.windowStartedAt >= Self.windowMilliseconds {
            entry = Entry(highestOffset: offset, previousHighestOffset: entry.highestOffset, windowStartedAt: now)
        }
        entry.highestOffset = max(entry.highestOffset, offset)
        entries[node] = entry
    }

    public mutating func forget(_ node: NodeID) { entries[node] = nil }

    /// Returns the clocks that differ from the majority by more than `toleranceMilliseconds`, among `nodes` and the
    /// controller. They are in the order of `nodes`, with the controller last. O(nodes log nodes).
    /// - Parameter isControllerEmbedded: whether its clock is that of one of the nodes, and so must not count twice.
    public func deviations(of nodes: [NodeID], isControllerEmbedded: Bool, toleranceMilliseconds: Int) -> [Deviation] {
        var offsets: [(node: NodeID?, milliseconds: Int)] = nodes.compactMap { node in
            entries[node].map {
                (node: node, milliseconds: max($0.highestOffset, $0.previousHighestOffset ?? $0.highestOffset))
            }
        }
        if !isControllerEmbedded || offsets.isEmpty { offsets.append((nil, 0)) }
        let sortedOffsets = offsets.map(\.milliseconds).sorted()
        let median = sortedOffsets[sortedOffsets.count / 2]
        let hasMajority = 2 * sortedOffsets.count { abs($0 - median) <= toleranceMilliseconds } > sortedOffsets.count
        let reference = hasMajority ? median : 0
        return offsets.compactMap { node, milliseconds in
            guard abs(milliseconds - reference) > toleranceMilliseconds else { return nil }
            return Deviation(node: node, milliseconds: milliseconds - reference, hasMajority: hasMajority)
        }
    }
}
