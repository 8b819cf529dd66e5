import KVProtocols
import KVReplication

@testable import KVNode
@testable import KVSimulator

/// Takes listings and snapshots while `MomentWriters` write, and requires each of them to be from one moment.
///
/// Writers run in bursts around the reads, which keeps a run short. A node often stalls meanwhile, as under a CPU
/// limit, and one node's clock may be wrong.
final class MomentClients: @unchecked Sendable {
    private unowned let cluster: SimulatedCluster
    private let time: Timeline
    private let writers: MomentWriters
    private var isSaving = false
    /// When the last complete listing and the last snapshot began.
    private var (listedAt, savedAt): (UInt64, UInt64) = (0, 0)
    /// When the cluster was first healthy after the faults.
    private var calmSince: UInt64?

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        time = cluster.time
        writers = MomentWriters(cluster)
    }

    func start() {
        writers.burst(of: 12)
        let wrongClock: String? = time.random.chance(0.5) ? time.random.pick(cluster.scenario.names) : nil
        time.every(170_000) { [self] in
            guard time.isInjectingFaults else { return time.clockErrors = [:] }
            if let wrongClock, time.random.chance(0.2) {
                time.clockErrors = [wrongClock: time.random.pick([0, 30, 7_200, -7_200]) * 1_000_000]
            }
            disturb()
            for _ in 0..<2 { time.after(time.random.below(8 * cluster.scenario.networkLatency), list) }
            save()
        }
    }

    /// Both kinds of read must succeed under writes once the cluster is healthy. Ask only then.
    func problem() -> String? {
        let since: UInt64 = calmSince ?? time.now
        calmSince = since
        guard isSaving || min(listedAt, savedAt) < since else { return nil }
        writers.burst(of: 4)
        if listedAt < since { list() }
        if savedAt < since { save() }
        return "no \(listedAt < since ? "listing" : "snapshot") succeeds"
    }

    func check() {
        if let text = writers.history.firstViolation() { time.fail(.linearizability, text) }
    }

    private func disturb() {
        for _ in 0..<3 { writers.burst(of: 6) }
        guard time.isInjectingFaults, time.random.chance(0.6), let process = time.random.pick(cluster.hosts).process
        else { return }
        process.after(time.random.below(8 * cluster.scenario.networkLatency)) { [time] in
            process.endpoint.blockedUntil = max(process.endpoint.blockedUntil, time.now + time.duration(5, 20, 80))
        }
    }

    private func list() {
        guard let process = time.random.pick(cluster.hosts).process else { return }
        let keys: [Key] = writers.history.keys
        let request = ListRequest(
            prefix: MomentWriters.prefix + (time.random.chance(0.2) ? Array("1/".utf8) : []),
            after: !keys.isEmpty && time.random.chance(0.2) ? time.random.pick(keys) : nil,
            limit: time.random.pick([5, 100, 100]), values: true, localOnly: false)
        let (begun, partitions) = (time.now, cluster.scenario.partitions)
        let record: @Sendable (ListReply) -> Void = { [self] page in
            see("listing", page.entries.map { ($0.key, $0.record) }, since: begun) { key in
                key.hasPrefix(request.prefix) && request.after.map { $0 < key } ?? true
                    && key <= page.resumeAfter ?? key
                    && !page.incomplete.contains(key.partition(of: partitions))
            }
            guard page.incomplete.isEmpty else { return }
            listedAt = max(listedAt, begun)
            time.count(.momentListings)
        }
        process.put(
            .perform { $0.map { $0.listings.list(request, deadline: $0.context.now + 2_000, completion: record) } })
    }

    private func save() {
        guard !isSaving else { return }
        isSaving = true
        let backup = SimulatedBackup(cluster, prefix: MomentWriters.prefix) { [self, begun = time.now] result in
            isSaving = false
            switch result {
            case .success(let records):
                see("snapshot", records.filter { !$1.isTombstone }.map { ($0, $1) }, since: begun) { _ in true }
                savedAt = begun
                time.count(.momentSnapshots)
            case .failure(let failure): time.fail(.liveness, "a snapshot failed: \(failure)")
            }
        }
        backup.beforeCut = disturb
        backup.resume()
    }

    private func see(_ kind: String, _ entries: [(Key, Record)], since begun: UInt64, covers: (Key) -> Bool) {
        let values = entries.reduce(into: [Key: MomentHistory.WriteID]()) { $0[$1.0] = MomentWriters.write(in: $1.1) }
        time.trace("moment \(kind) since \(begun): \(values.sorted { $0.key < $1.key })")
        writers.history.see(kind, values, during: begun...time.now, covers: covers)
    }
}
