import KVPeers
import KVProtocols
import KVReplication
import KVStorage

/// Runs `ScanCheck`s to their verdict, with a limited amount of work in each turn.
final class ScanCheckRunner {
    private struct Running {
        var check: ScanCheck
        let isNeeded: () -> Bool
        let completion: (ScanCheck, ScanCheck.Verdict) -> Void
        var lastProgressAt: UInt64
        var fetches: [Fetch] = []
    }

    /// The number of records that checks read for a new page, and again in each later turn for all pages
    /// together. It is enough to repeat the scans of the largest page.
    static let quota: Int = 4 * PageLimits.maximumExaminedEntries
    /// A check gives up after this long without a completed scan, so that its page can report the other partitions.
    private static let stallMilliseconds: UInt64 = 1_000
    private static let maximumRunning: Int = 16_384

    private let context: CoreContext
    private let replicas: Replicas
    private var running: [Running] = []

    init(context: CoreContext, replicas: Replicas) {
        self.context = context
        self.replicas = replicas
    }

    /// Starts a check. `completion` is called once, possibly before this returns, unless `isNeeded` becomes `false`.
    func run(
        _ check: consuming ScanCheck, quota: inout Int, while isNeeded: @escaping () -> Bool = { true },
        completion: @escaping (ScanCheck, ScanCheck.Verdict) -> Void
    ) {
        advance(
            Running(check: check, isNeeded: isNeeded, completion: completion, lastProgressAt: context.now),
            quota: &quota)
    }

    func endTurn() {
        guard !running.isEmpty else { return }
        var quota: Int = Self.quota
        for entry in exchange(&running, with: []) where entry.isNeeded() {
            if context.now >= entry.lastProgressAt + Self.stallMilliseconds {
                entry.completion(entry.check, .unknown)
            } else if quota > 0, entry.fetches.allSatisfy(\.isDone) {
                advance(entry, quota: &quota)
            } else {
                running.append(entry)
            }
        }
    }

    func stop() {
        for entry in exchange(&running, with: []) where entry.isNeeded() { entry.completion(entry.check, .unknown) }
    }

    private func advance(_ taken: consuming Running, quota: inout Int) {
        var entry: Running = taken
        let (replica, progress) = (entry.check.replica, entry.check.progress)
        guard replicas[replica.partition] === replica else { return entry.completion(entry.check, .unknown) }
        let wasQuarantined: Bool = replica.machine.isQuarantined
        let verdict: ScanCheck.Verdict? = entry.check.advance(in: context.storage, quota: &quota)
        entry.fetches = context.prefetcher.hasMisses ? context.prefetcher.takeMisses() : []
        if replica.machine.isQuarantined, !wasQuarantined { replicas.step(replica.partition, .corrupt) }
        if let verdict { return entry.completion(entry.check, verdict) }
        guard running.count < Self.maximumRunning else { return entry.completion(entry.check, .unknown) }
        if entry.check.progress != progress { entry.lastProgressAt = context.now }
        running.append(entry)
    }

    /// Attests the intervals of a check whose claim states what the replica's own backend returned. If the two differ,
    /// the backend has returned wrong records, and the replica is quarantined.
    func attest(
        _ check: ScanCheck, quota: inout Int, while isNeeded: @escaping () -> Bool = { true },
        completion: @escaping (_ isIntact: Bool) -> Void
    ) {
        run(check, quota: &quota, while: isNeeded) { [replicas] check, verdict in
            if case .differs = verdict { replicas.step(check.claim.partition, .corrupt) }
            if case .matches = verdict { completion(true) } else { completion(false) }
        }
    }
}
