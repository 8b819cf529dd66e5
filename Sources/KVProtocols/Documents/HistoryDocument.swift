/// `GET /history?range=`.
package struct HistoryDocument: Codable, Hashable, Sendable {
    /// In steps of 5 s, a minute and 15 minutes.
    package enum Range: String, CaseIterable, Sendable {
        case quarter = "15m"
        case halfDay = "12h"
        case week = "7d"
    }

    /// The time of the first sample, in milliseconds since 1970.
    package var from: UInt64
    package var stepMs: Int
    /// `writes`, `reads`, `refused` and `unknown` per second; `write_ms` and `read_ms`, the 99th percentile of
    /// durations; `disk`, the used share. Oldest first; `nil` (null) where nothing is known.
    package var series: [String: [Double?]]

    package init(from: UInt64, stepMs: Int, series: [String: [Double?]]) {
        (self.from, self.stepMs, self.series) = (from, stepMs, series)
    }

    private enum CodingKeys: String, CodingKey {
        case from, series
        case stepMs = "step_ms"
    }
}

/// `POST /nodes/{name}/drain?plan=true`: what a drain would move where.
package struct DrainPlanDocument: Codable, Hashable, Sendable {
    package struct Node: Codable, Hashable, Sendable {
        package var node: String
        /// Replicas that it would get, and their estimated size.
        package var partitions: Int
        package var bytes: UInt64
        /// Free bytes on its disk; absent when they aren't known.
        package var free: UInt64?

        package init(node: String, partitions: Int, bytes: UInt64, free: UInt64?) {
            (self.node, self.partitions, self.bytes, self.free) = (node, partitions, bytes, free)
        }
    }

    /// Replicas of the node that would move, and their estimated size.
    package var partitions: Int
    package var bytes: UInt64
    package var nodes: [Node]
    /// Nodes whose disks have too little room for that.
    package var short: [String]
    /// Why a drain would be refused; absent when it wouldn't be.
    package var reason: String?
    /// Absent if there is enough space.
    package var waitingForSpace: ShortageDocument?

    package init(partitions: Int, bytes: UInt64, nodes: [Node], short: [String], reason: String?) {
        (self.partitions, self.bytes, self.nodes) = (partitions, bytes, nodes)
        (self.short, self.reason) = (short, reason)
    }

    private enum CodingKeys: String, CodingKey {
        case partitions, bytes, nodes, short, reason
        case waitingForSpace = "waiting_for_space"
    }
}
