/// A node's client request statistics since its process started. They are cumulative, so a lost heartbeat loses no
/// counts.
public struct Traffic: Hashable, Sendable, Codable {
    /// The upper bounds of the latency buckets (steps), in milliseconds. A final bucket counts all longer requests.
    public static let stepMilliseconds: [UInt64] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 5_000]

    /// The number of successful reads in each latency bucket. `writes` counts the successful writes in the same way.
    public var reads = [UInt64](repeating: 0, count: Traffic.stepMilliseconds.count + 1)
    public var writes = [UInt64](repeating: 0, count: Traffic.stepMilliseconds.count + 1)
    /// The number of requests that were rejected, and so had no effect.
    public var refused: UInt64 = 0
    /// The number of writes with an unknown outcome, which may take effect now, later or never.
    public var unknown: UInt64 = 0
    /// The size and free space of the data directory's disk; absent if unknown.
    public var disk: Disk?

    public struct Disk: Hashable, Sendable, Codable {
        /// The disk's size in bytes.
        public var size: UInt64
        public var free: UInt64

        public init(size: UInt64, free: UInt64) {
            self.size = size
            self.free = min(free, size)
        }

        /// The fraction of the disk that is used, from 0 to 1.
        public var usedShare: Double { size > 0 ? 1 - Double(min(free, size)) / Double(size) : 0 }
    }

    public init() {}

    /// The index of the latency bucket for a duration.
    public static func step(of milliseconds: UInt64) -> Int {
        stepMilliseconds.firstIndex { milliseconds <= $0 } ?? stepMilliseconds.count
    }
}

/// One point of a node's traffic history. The controller and some nodes exchange these, so that the history outlives
/// each of their processes.
package struct TrafficSample: Hashable, Sendable, Codable {
    /// The maximum number of samples that are read from one message.
    package static let maximumCount: Int = 32_768

    package var node: NodeID
    /// The index of the resolution, finest first.
    package var scale: Int
    /// The time in milliseconds since 1970, divided by the resolution's step.
    package var bucket: Int
    /// One value for each series; `nil` where it is unknown.
    package var values: [Float?]

    package init(node: NodeID, scale: Int, bucket: Int, values: [Float?]) {
        self.node = node
        self.scale = scale
        self.bucket = bucket
        self.values = values
    }
}
