import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols

/// The requests that keep failing although `ClusterHealth` expects them to work.
///
/// Use this only for status reports, never for decisions. A decision such as starting a move or marking a node as not
/// ready would stop the failing requests, which are the only evidence of the problem.
struct ObservedFailures {
    /// A series of failed requests that one node has reported. Times are in milliseconds of the controller's monotonic
    /// clock.
    private struct Series {
        let reporter: NodeID
        let requests: FailedRequests
        let firstAt: Int
        let lastAt: Int
    }

    /// How long failures must last before they are reported: longer than the default request timeout plus a failover,
    /// but short enough for a report within 10 s.
    private static let minimumDurationMilliseconds: Int = 8_000
    /// How long requests continue to fail after an outage has ended, while leaders are elected.
    private static let postOutageMilliseconds: Int = 2_000
    private static let maximumCauses: Int = 6

    private(set) var failingReadPartitions: Set<Int> = []
    private(set) var failingWritePartitions: Set<Int> = []
    private var activeSeries: [Series] = []
    private var failingSince: Int = 0

    /// Collects the failures from the nodes' heartbeats. O(nodes), plus the size of the reported failures.
    init(_ view: ClusterView, _ history: HealthHistory, _ health: ClusterHealth) {
        let partitionCount: Int = view.clusterMap?.partitions.count ?? 0
        let all: [Series] = Self.reportedSeries(view)
        let slowCommits: [Series] = all.filter { $0.requests.cause == .slowCommit }
        let slowCommitPartitions: Set<PartitionID> = Set(slowCommits.flatMap(\.requests.partitions))
        let failures: [Series] = all.filter {
            $0.requests.cause == .application
                ? !slowCommitPartitions.isDisjoint(with: $0.requests.partitions) : $0.requests.cause != .slowCommit
        }
        for period in Self.continuousPeriods(of: failures) {
            guard let first = period.first?.firstAt,
                period.contains(where: { $0.lastAt - first >= Self.minimumDurationMilliseconds })
            else { continue }
            for series in period {
                // Skip the partitions with an outage, which is reported separately.
                let failing: [Int] = series.requests.partitions.map { Int($0.rawValue) }.filter {
                    $0 < partitionCount && health.partition($0).servesWrites
                        && !Self.belongsToEndedOutage(series, lastOutageAt: history.lastOutageAt[$0], view)
                }
                guard !failing.isEmpty else { continue }
                if series.requests.isWrite {
                    failingWritePartitions.formUnion(failing)
                } else {
                    failingReadPartitions.formUnion(failing)
                }
                activeSeries += series.requests.cause == .application ? slowCommits : [series]
                failingSince = first
            }
        }
    }

    /// Whether the failures belong to an outage that is over. Returns `false` for a short time after the outage, so
    /// that the failures remain reported if a node is flapping.
    private static func belongsToEndedOutage(_ series: Series, lastOutageAt outage: Int?, _ view: ClusterView) -> Bool {
        // If the requests were waiting for a leader and no outage is recorded, treat the controller's start as the end
        // of an outage, because an embedded controller often starts when an outage has ended.
        guard let end = outage ?? (series.requests.cause == .leader ? view.startedAt : nil) else { return false }
        return series.lastAt <= end + postOutageMilliseconds && view.now >= end + 2 * postOutageMilliseconds
    }

    /// The failures that the nodes report. Nodes that are down or isolated are skipped: they are reported separately,
    /// and their failures are no evidence about the partitions.
    private static func reportedSeries(_ view: ClusterView) -> [Series] {
        view.state.members.flatMap { node -> [Series] in
            guard let failures = view.heartbeats[node.id]?.failures, let status = view.detector.status(of: node.id),
                status.condition.isLive, !view.isIsolated(node.id)
            else { return [] }
            return failures.map {
                Series(
                    reporter: node.id, requests: $0, firstAt: status.lastHeartbeatAt - Int($0.sinceFirst),
                    lastAt: status.lastHeartbeatAt - Int($0.sinceLast))
            }
        }
    }

    /// Groups the series that follow each other closely, because a client may send each request to a different node.
    private static func continuousPeriods(of all: [Series]) -> [[Series]] {
        var periods: [[Series]] = []
        var end: Int = .min
        for series in all.sorted(by: { $0.firstAt < $1.firstAt }) {
            if series.firstAt > end + Int(FailedRequests.maximumGapMilliseconds) { periods.append([]) }
            periods[periods.count - 1].append(series)
            end = max(end, series.lastAt)
        }
        return periods
    }

    func reason(_ view: ClusterView) -> HealthFinding? {
        guard !activeSeries.isEmpty else { return nil }
        let subject: String =
            failingReadPartitions.isEmpty ? "Writes" : failingWritePartitions.isEmpty ? "Reads" : "Reads and writes"
        return HealthFinding(
            .requestsFailing,
            "\(subject) have been failing for \(Wording.duration(view.now - failingSince)), now in "
                + "\(Wording.partitions(failingReadPartitions.union(failingWritePartitions).count)): \(causes(view).joined(separator: "; ")). Check "
                + "the disks and links of these nodes; kv status --probe tests each node")
    }

    /// Describes the causes, starting with those that affect the most partitions. A missing leader comes last, because
    /// it is usually an effect of another cause.
    private func causes(_ view: ClusterView) -> [String] {
        func names(_ nodes: [NodeID]) -> String { Wording.list(Set(nodes).map(view.name).sorted()) }
        let groups: [String: [Series]] = Dictionary(grouping: activeSeries) {
            $0.requests.cause == .leader ? "" : "\($0.requests.cause.rawValue) \($0.requests.node)"
        }
        let causes: [(rank: Int, text: String)] = groups.values.map { group in
            let nodes: String = names(group.map(\.requests.node))
            let reporters: String = names(group.map(\.reporter))
            let text: String =
                switch group[0].requests.cause {
                case .storage: "the storage of \(nodes) is slow, full or failing"
                case .replica: "the votes of \(nodes) do not reach \(reporters) in time"
                case .slowCommit: "the commits of a Redis database wait for \(nodes)"
                case .leader: "requests at \(reporters) find no working leader for partitions on \(nodes)"
                default: "the responses of \(nodes) do not reach \(reporters) in time"
                }
            return (group[0].requests.cause == .leader ? 0 : -Set(group.flatMap(\.requests.partitions)).count, text)
        }
        return causes.sorted(by: <).prefix(Self.maximumCauses).map(\.text)
    }
}
