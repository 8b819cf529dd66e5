import KVProtocols
import KVReplication

/// Divides the core's time between requests and the scans by which replicas verify themselves. It goes by the time that
/// scans take, so that a slow backend is scanned slowly.
struct AuditScheduler {
    private var urgent: [PartitionID] = []
    private var background: [PartitionID] = []
    private var urgentAt = ContinuousClock.now
    private var backgroundAt = ContinuousClock.now
    /// Rotates among partitions, so that one that can't be read doesn't hold up the others.
    private var turn = 0

    var isIdle: Bool { urgent.isEmpty && background.isEmpty }

    /// Replaces the list of outstanding work.
    mutating func plan(_ work: some Sequence<(PartitionID, AuditWork)>) {
        (urgent, background) = ([], [])
        for (partition, work) in work {
            if work == .urgent { urgent.append(partition) }
            if work == .background { background.append(partition) }
        }
    }

    /// Scans for one time slice, if one is due. Scans that a request waits for get up to 80% of the time. Others get
    /// 2% while clients are served, and a third otherwise.
    /// - Parameter scan: scans one page, and returns the partition's remaining work.
    mutating func run(isCalm: Bool, scan: (PartitionID) -> AuditWork) {
        let began = ContinuousClock.now
        let isUrgent = !urgent.isEmpty
        guard began >= (isUrgent ? urgentAt : backgroundAt) else { return }
        var queue = isUrgent ? urgent : background
        let slice = Duration.microseconds(isUrgent ? 8_000 : isCalm ? 3_000 : 300)
        var now = began
        turn += 1
        while !queue.isEmpty, now - began < slice {
            if scan(queue[turn % queue.count]) == .none { queue.remove(at: turn % queue.count) }
            now = .now
        }
        if isUrgent {
            (urgent, urgentAt) = (queue, now + (now - began) / 4)
        } else {
            (background, backgroundAt) = (queue, now + min((now - began) * (isCalm ? 2 : 49), .seconds(5)))
        }
    }
}
