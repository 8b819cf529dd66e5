/// `GET /history?range=`.
package struct HistoryDocument: Codable, Hashable, Sendable {
    /// The time ranges, whose sample intervals are 5 s, 1 minute and 15 minutes respectively.
    package enum Range: String, CaseIterable, Sendable {
        case quarterHour = "15m"
        case halfDay = "12h"
        case week = "7d"
    }

    /// The time of the first sample, in milliseconds since 1970.
    package var from: UInt64
    package var stepMs: Int
    /// The time series by name, oldest sample first. A sample is `nil` (null) if there is no data.
    ///
    /// - `writes`, `reads`, `refused` (rejected requests) and `unknown` (writes with an unknown outcome) are rates per
    ///   second.
    /// - `write_ms` and `read_ms` are the 99th percentile of latency.
    /// - `disk` is the fraction of disk space used.
    package var series: [String: [Double?]]

    package init(from: UInt64, stepMs: Int, series: [String: [Double?]]) {
        self.from = from
        self.stepMs = stepMs
        self.series = series
    }

    private enum CodingKeys: String, CodingKey {
        case from, series
        case stepMs = "step_ms"
    }
}

/// `POST /nodes/{name}/drain?plan=true`: the replicas that a drain would move, and their destinations.
package struct DrainPlanDocument: Codable, Hashable, Sendable {
    package struct Node: Codable, Hashable, Sendable {
        package var node: String
        /// The number of replicas that this node would receive, and their estimated size.
        package var partitions: Int
        package var bytes: UInt64
        /// The free bytes on the node's disk; absent if unknown.
        package var free: UInt64?

        package init(node: String, partitions: Int, bytes: UInt64, free: UInt64?) {
            self.node = node
            self.partitions = partitions
            self.bytes = bytes
            self.free = free
        }
    }

    /// The number of the drained node's replicas that would move, and their estimated size.
    package var partitions: Int
    package var bytes: UInt64
    package var nodes: [Node]
    /// The nodes that lack the disk space for the replicas that they would receive.
    package var short: [String]
    /// The reason that a drain would be rejected; absent if it would be accepted.
    package var reason: String?
    /// The disk space shortage that would block the drain; absent if there is enough space.
    package var waitingForSpace: ShortageDocument?

    package init(partitions: Int, bytes: UInt64, nodes: [Node], short: [String], reason: String?) {
        self.partitions = partitions
        self.bytes = bytes
        self.nodes = nodes
        self.short = short
        self.reason = reason
    }

    private enum CodingKeys: String, CodingKey {
        case partitions, bytes, nodes, short, reason
        case waitingForSpace = "waiting_for_space"
    }
}
