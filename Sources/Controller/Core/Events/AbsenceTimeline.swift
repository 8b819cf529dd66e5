import KVProtocols

/// Finds past outages in the nodes' reports of the replicas that they lacked. Times are monotonic milliseconds.
///
/// A node counts as working unless a report shows otherwise. A partition was unavailable only if no working node saw a
/// quorum of it, so a node that was merely cut off causes no outage here.
struct AbsenceTimeline {
    struct Outage {
        var time: Range<Int>
        /// The highest number of partitions without a quorum.
        var partitions: Int
    }

    private typealias Period = (time: Range<Int>, absent: Set<NodeID>)

    /// The most moments that are examined. Beyond that, the times get coarser.
    private static let maximumMoments: Int = 128

    private var periods: [NodeID: [Period]] = [:]

    func hasReport(from node: NodeID) -> Bool { periods[node] != nil }

    mutating func record(_ heartbeat: Heartbeat, now: Int) {
        periods[heartbeat.node] = (heartbeat.absences ?? []).map { absence in
            let start: Int = now - Int(absence.sinceStart)
            return (start..<max(start, absence.sinceEnd.map { now - Int($0) } ?? .max), Set(absence.nodes))
        }
    }

    /// The outages between `start` and `now`, oldest first. O(partitions × `maximumMoments`).
    func outages(in map: ClusterMap, from start: Int, to now: Int) -> [Outage] {
        let bounds: [Int] = periods.values.joined().flatMap { [$0.time.lowerBound, $0.time.upperBound] }
        let all: [Int] = Set(bounds.map { max($0, start) }).filter { $0 < now }.sorted()
        let moments: [Int] = stride(from: 0, to: all.count, by: all.count / Self.maximumMoments + 1).map { all[$0] }
        var outages: [Outage] = []
        for (moment, next) in zip(moments, moments.dropFirst() + [now]) {
            let count: Int = unavailableCount(in: map, at: moment)
            guard count > 0 else { continue }
            let earlier: Outage? = outages.last?.time.upperBound == moment ? outages.removeLast() : nil
            outages.append(
                Outage(
                    time: (earlier?.time.lowerBound ?? moment)..<next, partitions: max(count, earlier?.partitions ?? 0))
            )
        }
        return outages
    }

    private func unavailableCount(in map: ClusterMap, at moment: Int) -> Int {
        let absent: [NodeID: Set<NodeID>] = periods.mapValues { $0.first { $0.time.contains(moment) }?.absent ?? [] }
        let stopped: Set<NodeID> = Set(absent.filter { $0.value.contains($0.key) }.keys)
        let views: Set<Set<NodeID>> = Set(absent.filter { !stopped.contains($0.key) }.values.map(stopped.union))
        return map.partitions.count { partition in
            !(views.isEmpty ? [stopped] : views).contains { missing in
                partition.canWork(with: partition.everyone.filter { !missing.contains($0) }, policy: map.unsizedPolicy)
            }
        }
    }
}
