import KVPeers
import KVProtocols
import KVReplication
import KVSnapshot

@testable import KVNode
@testable import KVSimulator

/// Downloads one snapshot with the library's `BackupPlan`, and sends each request through any node.
final class SimulatedBackup: @unchecked Sendable {
    private typealias Plan = BackupPlan<BackupCursor>
    private typealias Reply<Value> = @Sendable (Value?) -> Void

    /// Runs right before each cut.
    var beforeCut: () -> Void = {}
    private unowned let cluster: SimulatedCluster
    private let time: Timeline
    private let id: BackupID
    private let completion: (Result<[Key: Record], CheckFailure>) -> Void
    private var plan: Plan
    private var records: [Int: [Key: Record]] = [:]
    private var previousCut: CutAttempt?
    private var inFlight: Set<Int> = []
    /// The requests that have not ended, by a response or a timeout.
    private var openRequests: Set<Int> = []
    private var requestCount = 0
    /// Whether the next response has to resume the plan.
    private var isWaiting = false

    init(
        _ cluster: SimulatedCluster, prefix: [UInt8],
        completion: @escaping (Result<[Key: Record], CheckFailure>) -> Void
    ) {
        self.cluster = cluster
        self.completion = completion
        time = cluster.time
        id = BackupID(number: time.random.next(), prefix: prefix)
        plan = Plan(partitions: 0..<cluster.scenario.partitions, now: time.now / 1_000)
    }

    private var now: UInt64 { time.now / 1_000 }

    func resume() {
        let step: Plan.Step = plan.next(now: now, inFlight: inFlight)
        time.trace("backup: \(step)")
        switch step {
        case .fetch(let partition, let pass, let cursor):
            inFlight.insert(partition)
            fetch(partition, BackupRequest(id: id.number, prefix: id.prefix, cursor: cursor, pass: pass))
            if time.random.chance(0.7), exchange(&isWaiting, with: false) { resume() }
        case .receive: isWaiting = true
        case .poll:
            request { [id] core, reply in
                core.pollBackup(id, ends: false, completion: reply)
            } then: { [self] (urgent: [PartitionID]?) in
                // A node that is short of memory would ask for such a pass.
                let extra: [Int] = time.random.chance(0.3) ? [time.random.below(cluster.scenario.partitions)] : []
                plan.polled(urgent: (urgent ?? []).map { Int($0.rawValue) } + extra, now: now)
            }
        case .cut: cut()
        case .pause(let milliseconds): time.after(milliseconds * 1_000, resume)
        case .finished: finish(.success(records.values.reduce(into: [:]) { $0.merge($1) { $1 } }))
        case .failed(let failure): finish(.failure(CheckFailure(description: "\(failure)")))
        }
    }

    private func finish(_ result: Result<[Key: Record], CheckFailure>) {
        time.random.pick(cluster.hosts).process?.put(.perform { [id] in $0?.pollBackup(id, ends: true) { _ in } })
        completion(result)
    }

    private func fetch(_ index: Int, _ page: BackupRequest) {
        let partition = PartitionID(UInt16(index))
        request { (core, reply: @escaping Reply<BackupReply>) in
            guard let leader = core.operations.leader(of: partition) else { return reply(nil) }
            nonisolated(unsafe) let core = core
            core.peerRequests.sendRequest(leader, .backup(partition, page), deadline: core.context.now + 1_000) {
                if case .backup(let step)? = $0, step.state != .notLeader { return reply(step) }
                core.operations.invalidateLeader(leader, partition)
                reply(nil)
            }
        } then: { [self] step in
            inFlight.remove(index)
            switch (step, step?.state, step?.next) {
            case (let step?, .scanning, let next?), (let step?, .scanned, let next?), (let step?, .complete, let next?):
                for entry in step.records { records[index, default: [:]][entry.key] = entry.record }
                plan.received(
                    step.state == .complete ? .complete(next, cut: step.cut) : .more(next), of: index, now: now)
            case (_, .lost, _), (_, .overflowed, _):
                records[index] = nil
                time.count(.recopiedPartitions)
                plan.received(step?.state == .lost ? .lost : .overflowed, of: index, now: now)
            default: plan.received(.unavailable, of: index, now: now)
            }
        }
    }

    private func cut() {
        beforeCut()
        let attempt: @Sendable (NodeCore, @escaping Reply<CutAttempt>) -> Void = { [id, previousCut] core, reply in
            core.cutBackup(id, after: previousCut, deadline: core.context.now + 1_000, completion: reply)
        }
        // A request that the client has repeated can arrive late, and cut the scans again.
        if time.random.chance(0.2), let process = time.random.pick(cluster.hosts).process {
            process.after(time.duration(10, 60)) { process.put(.perform { $0.map { attempt($0) { _ in } } }) }
        }
        request(attempt) { [self] result in
            previousCut = result
            switch result?.backupResult ?? .failed(unavailable: []) {
            case .passed(let cuts):
                plan.tookCut(Dictionary(uniqueKeysWithValues: cuts.map { (Int($0.rawValue), $1) }), now: now)
            case .failed(let unavailable): plan.missedCut(unavailable: unavailable.map { Int($0.rawValue) }, now: now)
            }
        }
    }

    /// Runs `send` on a node's core, passes its reply or `nil` to `handle`, and continues with the next step.
    private func request<Value: Sendable>(
        _ send: @escaping @Sendable (NodeCore, @escaping Reply<Value>) -> Void,
        then handle: @escaping @Sendable (Value?) -> Void
    ) {
        (requestCount, isWaiting) = (requestCount + 1, true)
        openRequests.insert(requestCount)
        let end: Reply<Value> = { [self, number = requestCount] value in
            guard openRequests.remove(number) != nil else { return }
            handle(value)
            if exchange(&isWaiting, with: false) { time.after(time.duration(1, 1, 1, 10), resume) }
        }
        guard let process = time.random.pick(cluster.hosts).process else { return end(nil) }
        process.put(.perform { core in if let core { send(core, end) } else { end(nil) } })
        time.after(2_000_000) { end(nil) }
    }
}
