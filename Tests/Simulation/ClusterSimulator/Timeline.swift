@testable import KVSimulator

/// The simulated time, randomness and findings of one run. Times are in microseconds.
///
/// `@unchecked Sendable`, like every class of this target: a run stays on one thread, but the product's callbacks are
/// `@Sendable`.
final class Timeline: @unchecked Sendable {
    var random: KVSimulator.Random
    var hash = RunHash()
    var isInjectingFaults = false
    /// How far the wall clock of each host is ahead.
    var clockErrors: [String: Int64] = [:]
    /// Set once messages are tampered with, which voids all properties.
    var ignoresViolations = false
    private(set) var now: UInt64 = 0
    private(set) var events = 0
    private(set) var violations: [Violation] = []
    private(set) var counts: [String: Int] = [:]
    let seed: UInt64
    let isTracing: Bool
    /// The next event is last.
    private var queue: [(time: UInt64, action: () -> Void)] = []

    init(seed: UInt64, isTracing: Bool) {
        random = KVSimulator.Random(seed: seed)
        self.seed = seed
        self.isTracing = isTracing
    }

    /// The true time.
    var wallMilliseconds: UInt64 { wallMicroseconds(on: "") / 1_000 }

    func wallMicroseconds(on host: String) -> UInt64 {
        UInt64(clamping: Int64(1_700_000_000_000_000 + now) + (clockErrors.isEmpty ? 0 : clockErrors[host] ?? 0))
    }

    /// Events of the same time run in the order of these calls.
    func after(_ delay: UInt64, _ action: @escaping () -> Void) {
        var (low, high) = (0, queue.count)
        while low < high {
            let middle = (low + high) / 2
            if queue[middle].time > now + delay { low = middle + 1 } else { high = middle }
        }
        queue.insert((now + delay, action), at: low)
    }

    func every(_ interval: UInt64, _ action: @escaping () -> Void) {
        after(interval) { [self] in
            action()
            every(interval, action)
        }
    }

    func remaining(until time: UInt64) -> UInt64 { max(time, now) - now }

    /// A duration near one of these numbers of milliseconds.
    func duration(_ milliseconds: UInt64...) -> UInt64 { random.around(random.pick(milliseconds) * 1_000) }

    /// Stops early at the first violation. An event may call this, to simulate a blocked thread.
    func run(for duration: UInt64, until isDone: () -> Bool = { false }) {
        let (end, limit) = (now + duration, events + 200_000)
        while violations.isEmpty, !isDone(), let next = queue.last, next.time <= end {
            queue.removeLast()
            (now, events) = (next.time, events + 1)
            hash.add(now)
            next.action()
            if events > limit { fail(.liveness, "events multiply without bound") }
        }
        if violations.isEmpty, !isDone() { now = max(now, end) }
    }

    /// Breaks the reference cycles through pending events.
    func end() { queue = [] }

    func fail(_ property: Violation.Property, _ text: String) {
        // Events that multiply must still end the run.
        guard !ignoresViolations || property == .liveness else { return }
        violations.append(Violation(property, "at \(now / 1_000) ms: \(text)"))
    }

    /// The first violation, with the arguments that repeat the run.
    func failure(of profile: ClusterProfile) -> String? {
        violations.first.map { "kv-cluster-sim run \(seed) --profile \(profile.rawValue) violates \($0)" }
    }

    func count(_ activity: Activity, _ amount: Int = 1) { counts[activity.rawValue, default: 0] += amount }
    func count(_ fault: ClusterFault) { count(fault.rawValue) }
    func count(_ name: String) { counts[name, default: 0] += 1 }

    func trace(_ text: @autoclosure () -> String) {
        if isTracing { print(Double(now) / 1_000, text()) }
    }
}

/// The activities that the fixed seeds must exercise, in addition to every fault.
enum Activity: String, CaseIterable {
    case reads, writes, failedConditions, transactions, listings, backups, watchedChanges, refusals, unknownOutcomes
    case forwards, detours, redirects, rejectedGreetings, prefetches, purges, moves, quarantines, slowRecoveries
    case fullRejections, deletesOnFullDisks, removalsOnFullDisks, redisKeptSubscribers
    case momentListings, momentSnapshots, recopiedPartitions
    case tombstoneRuns, listedGroups, rejectedFinalizations, finalizationsUnderFaults
    case renewals, keptExpiries, hubChanges, hubResets, hubResumesWithinDeliveries
    case rollbacks, rejectedCopies, emptyFounders, splitValues
    case systemMoves, relayedMaps, unknownCommits, rejectedCommits, recoveries
    case judgedVerdicts, judgedReplicas, judgedOutages, readOnlyPartitions, plannedLosses, replacements
    case judgedFailures, failuresWithoutCondition, judgedCalm, excusedFailures, judgedStandbys, partialViews
    case redisResponses, redisRejections, redisUncertain, redisResends, redisConflicts, redisPartialBatches
    case redisWriteSetSteps, redisStalledSteps, redisExpiryHolds, redisExpirations, redisCancellations
    case redisAbortedTransactions, redisWakeUps, redisMessages, redisEvents, redisDisconnectedSubscribers
}
