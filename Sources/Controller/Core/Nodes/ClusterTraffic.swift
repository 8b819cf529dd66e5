import KVDocuments
import KVProtocols

/// The traffic history of all nodes. Samples are placed by the wall clock, so that processes can exchange them.
struct ClusterTraffic {
    private var history: [NodeID: TrafficHistory] = [:]
    private let clock: ControllerClock
    /// Fixed, so that the history's time never goes back.
    private let wallOffset: Int

    init(clock: ControllerClock) {
        self.clock = clock
        wallOffset = clock.wall() - clock.monotonic()
    }

    var now: Int { clock.monotonic() + wallOffset }
    var nodes: Set<NodeID> { Set(history.keys) }

    /// - Parameter hasJustStarted: whether the node's traffic counters were zero a moment ago.
    mutating func record(_ heartbeat: Heartbeat, hasJustStarted: Bool) {
        let now: Int = now
        // Start from a baseline of zero. The heartbeat with a node's first traffic totals is often not recorded,
        // because it failed or only obtained the node's ID. Without the baseline, the requests up to the node's second
        // report would be missing.
        if hasJustStarted {
            history[heartbeat.node, default: TrafficHistory()].add(Traffic(), boot: heartbeat.boot, now: now)
        }
        guard let traffic = heartbeat.traffic else { return }
        history[heartbeat.node, default: TrafficHistory()].add(traffic, boot: heartbeat.boot, now: now)
    }

    mutating func forget(_ node: NodeID) { history[node] = nil }

    func freeBytes(of node: NodeID) -> UInt64? { history[node]?.disk?.free }

    /// The node's samples that cover the time from `start` on.
    func samples(of node: NodeID, from start: Int = 0) -> [TrafficSample] {
        history[node]?.export(node, from: start, to: now) ?? []
    }

    /// Adds the samples of these nodes. Without `replacing`, they only fill gaps.
    /// - Returns: the nodes whose history has received a sample.
    @discardableResult
    mutating func merge(_ samples: [TrafficSample], of nodes: Set<NodeID>, replacing: Bool) -> Set<NodeID> {
        let now: Int = now
        var changed: Set<NodeID> = []
        for sample in samples.prefix(TrafficSample.maximumCount) where nodes.contains(sample.node) {
            guard history[sample.node, default: TrafficHistory()].merge(sample, replacing: replacing, now: now) else {
                continue
            }
            changed.insert(sample.node)
        }
        return changed
    }

    /// The client traffic of the last 15 minutes, 12 hours or week: the sum of the nodes, with the latencies of the
    /// slowest node and the disk usage of the fullest. O(nodes).
    func document(_ range: HistoryDocument.Range, of nodes: [NodeID]) -> HistoryDocument {
        let now: Int = now
        let scale = HistoryDocument.Range.allCases.firstIndex(of: range) ?? 0
        let samples = nodes.compactMap { history[$0]?.samples(scale: scale, now: now) }
        let (step, count) = TrafficHistory.scales[scale]
        var series: [String: [Double?]] = [:]
        for kind in TrafficHistory.Series.allCases {
            series[kind.name] = (0..<count).map { bucket in
                let value = kind.aggregate(samples.lazy.map { $0[bucket][kind.rawValue] }, summing: true)
                return value.isNaN ? nil : (Double(value) * 1_000).rounded() / 1_000
            }
        }
        let startTime = (now / step - count + 1) * step
        return HistoryDocument(from: UInt64(max(0, clock.wall() - (now - startTime))), stepMs: step, series: series)
    }
}

extension TrafficHistory.Series {
    /// The name of the series in `GET /history`.
    fileprivate var name: String {
        switch self {
        case .writes: "writes"
        case .reads: "reads"
        case .refused: "refused"
        case .unknown: "unknown"
        case .writeMilliseconds: "write_ms"
        case .readMilliseconds: "read_ms"
        case .disk: "disk"
        }
    }
}
