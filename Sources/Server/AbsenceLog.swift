import KVProtocols

/// One node's recent periods without some replicas, sampled with each heartbeat. Times are monotonic milliseconds.
struct AbsenceLog {
    /// How long a finished period is still reported while a controller responds. That controller may fail before it has
    /// saved its events.
    private static let retention: Int = 60_000

    private var periods: [(nodes: [NodeID], start: Int, end: Int?)] = []
    /// When the node was last known to run; `nil` until a new member has first reached all its peers.
    private var sampledAt: Int?
    private var isFirstSample: Bool = true
    /// A longer time between two samples means that the process was paused. A search for a controller takes 2 s.
    private let maximumGap: Int

    /// - Parameter stoppedAt: when the node's previous process stopped, if that is known.
    init(stoppedAt: Int?, heartbeatMilliseconds: Int) {
        sampledAt = stoppedAt
        maximumGap = heartbeatMilliseconds + 4_000
    }

    /// Call this while the node has no cluster map, because it then had no replicas to be absent from.
    mutating func forgetEarlierRun() { (sampledAt, isFirstSample) = (nil, false) }

    mutating func record(absent: [NodeID], by node: NodeID, now: Int) {
        guard sampledAt != nil || isFirstSample || absent.isEmpty else { return }
        if let sampledAt, isFirstSample || now - sampledAt > maximumGap { change(to: [node], at: sampledAt) }
        change(to: absent, at: now)
        (sampledAt, isFirstSample) = (now, false)
    }

    mutating func dropDelivered(now: Int) { periods.removeAll { now - ($0.end ?? now) > Self.retention } }

    func absences(now: Int) -> [Absence] {
        periods.map { period in
            Absence(
                nodes: period.nodes, sinceStart: UInt64(clamping: now - period.start),
                sinceEnd: period.end.map { UInt64(clamping: now - $0) })
        }
    }

    private mutating func change(to absent: [NodeID], at time: Int) {
        if let last = periods.last, last.end == nil {
            guard last.nodes != absent else { return }
            periods[periods.count - 1].end = time
        }
        if !absent.isEmpty { periods = periods.suffix(Absence.maximumCount - 1) + [(absent, time, nil)] }
    }
}
