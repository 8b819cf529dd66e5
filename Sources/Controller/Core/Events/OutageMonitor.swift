import KVDocuments
import KVEssentials
import KVPlacement

/// Logs the start and the end of each period in which some partition has no quorum of working replicas.
struct OutageMonitor {
    /// The current outage, if any: when it began, and the highest number of unavailable partitions so far.
    private var outage: (since: Int, peak: Int)?

    mutating func update(_ partitions: [ClusterHealth.Partition], now: Int, events: EventRecorder) {
        let unavailable: Int = partitions.count { !$0.hasQuorum }
        if unavailable > 0 {
            if outage == nil, let effect = FailureReport.effect(on: partitions) {
                events.log(
                    .alarmRaised, .error,
                    "Outage: \(effect)",
                    code: .noQuorum, ClusterEvent.Metrics(partitions: unavailable))
            }
            outage = (outage?.since ?? now, max(unavailable, outage?.peak ?? 0))
        } else if let (since, peak) = outage {
            outage = nil
            events.log(
                .alarmCleared, .info,
                "The outage ended after \(Wording.duration(now - since)). It affected up to "
                    + Wording.partitions(peak), code: .noQuorum,
                ClusterEvent.Metrics(partitions: peak, durationMs: now - since))
        }
    }
}
