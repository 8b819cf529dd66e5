import KVDocuments

/// Logs the start and the end of each period in which some partition has no quorum of live replicas.
struct OutageMonitor {
    private var outage: (since: Int, peak: Int)?

    mutating func step(unavailable: Int, now: Int, events: EventRecorder) {
        if unavailable > 0 {
            if outage == nil {
                events.log(
                    .alarmRaised, .error,
                    "Outage: keys in \(Wording.partitions(unavailable)) are unavailable because too few replicas are up",
                    code: .noQuorum, ClusterEvent.Figures(partitions: unavailable))
            }
            outage = (outage?.since ?? now, max(unavailable, outage?.peak ?? 0))
        } else if let (since, peak) = outage {
            outage = nil
            events.log(
                .alarmCleared, .info,
                "The outage ended after \(Wording.seconds(now - since)). Keys in up to "
                    + "\(Wording.partitions(peak)) were unavailable", code: .noQuorum,
                ClusterEvent.Figures(partitions: peak, durationMs: now - since))
        }
    }
}
