/// `GET /top`: the busiest keys and clients of the last seconds. The rates are estimated from samples.
package struct TopDocument: Codable, Hashable, Sendable {
    package struct Row: Codable, Hashable, Sendable {
        package var name: String
        /// Only in `keys`: `key`, `prefix` or `redis`.
        package var kind: String?
        /// Operations per second.
        package var reads: Double
        package var writes: Double

        package init(name: String, kind: String? = nil, reads: Double, writes: Double) {
            self.name = name
            self.kind = kind
            self.reads = reads
            self.writes = writes
        }
    }

    /// The allowed numbers of rows in each list.
    package static let limitRange: ClosedRange<Int> = 1...100
    package static let defaultLimit: Int = 10

    package var windowSeconds: Int
    package var keys: [Row] = []
    package var partitions: [Row] = []
    package var tokens: [Row] = []
    package var clients: [Row] = []
    /// The nodes that received the operations.
    package var nodes: [Row] = []
    /// The nodes that did not report, and whose clients are therefore missing.
    package var missing: [String] = []

    package init(windowSeconds: Int) { self.windowSeconds = windowSeconds }

    /// Appends the rows of another node's document. Call `summarize` afterwards.
    package mutating func append(_ other: TopDocument) {
        windowSeconds = other.windowSeconds
        keys += other.keys
        partitions += other.partitions
        tokens += other.tokens
        clients += other.clients
        nodes += other.nodes
    }

    /// Adds up the rows with equal names, and keeps the `limit` busiest of each list, busiest first.
    package mutating func summarize(limit: Int) {
        for list in [\Self.keys, \.partitions, \.tokens, \.clients, \.nodes] {
            // Names are compared as bytes, because `String` treats differently composed characters as equal.
            var sums: [[UInt8]: Row] = [:]
            for row in self[keyPath: list] {
                let identity = Array("\(row.name)\0\(row.kind ?? "")".utf8)
                let sum: Row? = sums[identity]
                sums[identity] = Row(
                    name: row.name, kind: row.kind, reads: row.reads + (sum?.reads ?? 0),
                    writes: row.writes + (sum?.writes ?? 0))
            }
            let sorted = sums.sorted { one, other in
                let (first, second) = (one.value.reads + one.value.writes, other.value.reads + other.value.writes)
                return first == second ? one.key.lexicographicallyPrecedes(other.key) : first > second
            }
            self[keyPath: list] = sorted.prefix(limit).map { _, row in
                Row(
                    name: row.name, kind: row.kind, reads: (row.reads * 100).rounded() / 100,
                    writes: (row.writes * 100).rounded() / 100)
            }
        }
    }

    private enum CodingKeys: String, CodingKey {
        case keys, partitions, tokens, clients, nodes, missing
        case windowSeconds = "window_seconds"
    }
}
