import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols

/// Logs the start and the end of each period in which some partition has no quorum of working replicas. After a time
/// without a controller, it first logs the outages that the nodes' reports reveal. Times are monotonic milliseconds.
struct OutageMonitor {
    /// A longer pause between two updates means that this controller was not active.
    private static let maximumPause: Int = 2_000

    private let events: EventRecorder
    private let clock: ControllerClock
    /// The current outage, if any: when it began, and the highest number of unavailable partitions so far.
    private var outage: (since: Int, peak: Int)?
    private var timeline = AbsenceTimeline()
    private var updatedAt: Int?
    /// When the controller became active; `nil` once it has logged what happened before.
    private var resumedAt: Int?

    init(events: EventRecorder, clock: ControllerClock) {
        self.events = events
        self.clock = clock
    }

    mutating func record(_ heartbeat: Heartbeat, now: Int) { timeline.record(heartbeat, now: now) }

    mutating func update(_ partitions: [ClusterHealth.Partition], _ view: ClusterView, now: Int) {
        if updatedAt.map({ now - $0 > Self.maximumPause }) ?? true { resumedAt = now }
        // Reports from before a pause say nothing about it.
        if let updatedAt, now - updatedAt > Self.maximumPause { timeline = AbsenceTimeline() }
        updatedAt = now
        if let resumedAt {
            // Until then, the failure detector assumes that the silent nodes are up.
            let patience: Int = view.settings.failAfterMilliseconds
            guard now - resumedAt >= patience || view.state.members.allSatisfy({ timeline.hasReport(from: $0.id) })
            else { return }
            logUnobserved(view, now: now)
            self.resumedAt = nil
        }
        let affected: [ClusterHealth.Partition] = partitions.filter { !$0.hasQuorum }
        guard let effect = FailureReport.effect(on: affected) else {
            // A heartbeat does not show that its sender reaches the other replicas, but an election does.
            if outage != nil, Self.hasEveryLeader(view) { end(at: now, total: partitions.count) }
            return
        }
        extend(since: now, affected.count, of: partitions.count, effect, unreadable: affected.count { !$0.servesReads })
    }

    private static func hasEveryLeader(_ view: ClusterView) -> Bool {
        let silent: Set<PartitionID> = view.partitionsWithSilentLeader
        return view.leaders().enumerated().allSatisfy { $1 != nil || silent.contains(PartitionID(UInt16($0))) }
    }

    /// Continues an outage that the event log leaves open, and logs those since its last one. The newest stays open if
    /// it lasts until `now`.
    mutating func logUnobserved(_ view: ClusterView, now: Int) {
        guard let map = view.clusterMap else { return }
        var loggedUntil: Int = .min
        if let last = events.eventLog.events.last(where: { $0.code == ReasonCode.noQuorum.rawValue }),
            let startedAt = last.startedAt
        {
            let since: Int = startedAt - wallOffset
            loggedUntil = since + (last.durationMs ?? 0)
            if last.kind == .alarmRaised, outage == nil { outage = (since, last.partitions ?? 0) }
        }
        // A controller would not have noticed a shorter outage either.
        for past in timeline.outages(in: map, from: loggedUntil, to: now)
        where past.time.count >= view.settings.failAfterMilliseconds {
            let effect: String =
                "\(Wording.partitions(past.partitions)) had too few working replicas while no controller was active"
            extend(since: past.time.lowerBound, past.partitions, of: map.partitions.count, effect, unreadable: nil)
            if past.time.upperBound < now { end(at: past.time.upperBound, total: map.partitions.count) }
        }
    }

    private var wallOffset: Int { clock.wall() - clock.monotonic() }

    /// Begins an outage, or adds to the current one.
    private mutating func extend(since: Int, _ count: Int, of total: Int, _ effect: String, unreadable: Int?) {
        if outage == nil {
            var metrics: ClusterEvent.Metrics = metrics(since: since, count, of: total)
            metrics.unreadable = unreadable
            events.raise(HealthFinding(.noQuorum, "Outage: \(effect)"), metrics)
        }
        outage = (outage?.since ?? since, max(count, outage?.peak ?? 0))
    }

    private mutating func end(at time: Int, total: Int) {
        guard let (since, peak) = outage.take() else { return }
        let duration: Int = max(0, time - since)
        var metrics: ClusterEvent.Metrics = metrics(since: since, peak, of: total)
        metrics.durationMs = duration
        let start: Substring = ControllerClock.iso8601Text(ofWallMilliseconds: since + wallOffset).prefix(19)
        let percent: Int = max(1, 100 * peak / max(1, total))
        events.log(
            .alarmCleared, .info,
            "The outage ended after \(Wording.duration(duration)). It began at \(start)Z, and affected up to "
                + "\(Wording.partitions(peak)), or \(percent)% of the keys", code: .noQuorum, metrics)
    }

    private func metrics(since: Int, _ count: Int, of total: Int) -> ClusterEvent.Metrics {
        var metrics = ClusterEvent.Metrics(partitions: count)
        // Keys are hashed to partitions of equal size.
        (metrics.startedAt, metrics.share) = (since + wallOffset, Double(count) / Double(max(1, total)))
        return metrics
    }
}
