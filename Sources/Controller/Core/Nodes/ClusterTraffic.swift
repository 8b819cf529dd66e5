import KVDocuments
import KVProtocols

/// The traffic history of all nodes since this controller process started.
struct ClusterTraffic {
    private var history: [NodeID: TrafficHistory] = [:]

    /// - Parameter hasJustStarted: whether the node's traffic counters were zero a moment ago.
    mutating func record(_ heartbeat: Heartbeat, hasJustStarted: Bool, now: Int) {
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

    /// The client traffic of the last 15 minutes, 12 hours or week. It is kept only in memory. O(nodes).
    /// - Parameter name: one node, or `nil` for the sum of all nodes, with the latencies of the slowest node and the
    ///   disk usage of the fullest.
    /// - Throws: `ControllerError.unknownNode`.
    func document(_ range: HistoryDocument.Range, of name: String?, _ view: ClusterView, wall: Int)
        throws(ControllerError) -> HistoryDocument
    {
        let now = view.now
        let scale = HistoryDocument.Range.allCases.firstIndex(of: range) ?? 0
        var nodes = view.state.members.map(\.id)
        if let name { nodes = [try view.member(name).id] }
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
        return HistoryDocument(from: UInt64(max(0, wall - (now - startTime))), stepMs: step, series: series)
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
