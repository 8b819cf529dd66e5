import KVProtocols
import KVReplication
import Synchronization

@testable import KVNode
@testable import KVSimulator
@testable import KVStorage

/// Fills the disks with large values, and checks the rules of a full disk:
/// - only a disk that lacks space causes the rejection `full`;
/// - all values can be deleted while the disks are full, and writes then resume;
/// - no acknowledged value is lost, although it may be unreadable until there is space to commit it again;
/// - the reserves return.
final class DiskFiller: @unchecked Sendable {
    private unowned let cluster: SimulatedCluster
    private let space: SpaceScenario
    private let time: Timeline
    private var keys: [Key] = []
    private var acknowledged: [Key: Int] = [:]
    private var lastKey = 0
    /// When a disk last had too little space for the largest write.
    private var lastShortage: UInt64?

    init(_ cluster: SimulatedCluster, space: SpaceScenario) {
        self.cluster = cluster
        self.space = space
        time = cluster.time
    }

    func start() {
        time.every(200_000) { [self] in
            for host in cluster.hosts { time.trace("disk of \(host.name): \(state(of: host))") }
        }
        let burst = space.hasLargeValues ? 2 : 8
        time.every(40_000) { [self] in
            noteShortage()
            for _ in 0..<(time.isInjectingFaults ? 1 + time.random.below(burst) : 0) { write() }
        }
    }

    private func state(of host: NodeHost) -> String {
        let volume = "free \(host.drive.freeBytes), live \(host.drive.volume?.liveBytes ?? 0)"
        guard let storage = host.process?.storage else { return "\(volume), down" }
        let files = storage.journal.metrics
        return """
            \(volume), \(storage.diskCondition), unflushed \(storage.view.unflushedJournalBytes), \(files.segmentCount) segments of \
            \(files.totalSegmentBytes), reserve \(files.remainingReserveBytes ?? -1), ballast \(storage.directory.ballast.presentBytes)
            """
    }

    private func noteShortage() {
        let isShort = cluster.hosts.contains { host in
            let unflushed = host.process?.storage.view.unflushedJournalBytes ?? 0
            // A transaction of three values is stored twice, with a margin, in both the journal and the backend.
            return host.drive.freeBytes < space.diskReserve * 5 / 4 + 15 * space.valueBytes + 2 * unflushed
                || host.process?.storage.directory.ballast.isShort == true
        }
        if isShort { lastShortage = time.now }
    }

    private func put(in partition: PartitionID?) -> (key: Key, bytes: Int) {
        while true {
            lastKey += 1
            let key = Key(unchecked: Array("z\(lastKey)".utf8))
            guard partition == nil || partition == key.partition(of: cluster.scenario.partitions) else { continue }
            keys.append(key)
            return (key, space.valueBytes - time.random.below(space.valueBytes / 2))
        }
    }

    private static func operation(_ put: (key: Key, bytes: Int)) -> Operation {
        .put(put.key, value: Array(repeating: 122, count: put.bytes), expiresAt: 0, .none)
    }

    private func write() {
        let partition = time.random.pick(cluster.scenario.partitionIDs)
        let isTransaction = time.random.chance(0.3)
        let puts = (0..<(isTransaction ? 1 + time.random.below(space.transactionValues) : 1)).map { _ in
            put(in: partition)
        }
        let writes = puts.map(Self.operation)
        send(isTransaction ? .transaction(Transaction(tests: [], then: writes, otherwise: [])) : writes[0]) { [self] in
            if case .rejected = $0 { keys.removeAll { key in puts.contains { $0.key == key } } }
            switch $0 {
            case .written, .transacted(true, _):
                for put in puts { acknowledged[put.key] = put.bytes }
            case .rejected(.full):
                time.count(.fullRejections)
                noteShortage()
                // A node reports a write that did not fit for five seconds, and measures its disk every one or two.
                if lastShortage.map({ time.now > $0 + 7_000_000 }) ?? true {
                    time.fail(.outcomes, "a write was rejected as full, although every disk has space")
                }
            default: break
            }
        }
    }

    private func send(_ operation: Operation, completion: @escaping @Sendable (Outcome) -> Void) {
        guard let process = time.random.pick(cluster.hosts).process, let key = operation.key else { return }
        let partition = key.partition(of: cluster.scenario.partitions)
        process.put(
            .operation(partition, operation, deadline: process.deadline(after: 1_000_000)) { completion($0.outcome) })
    }

    /// Repeats the operation for each key, a few at a time, until `isDone` accepts its outcome.
    private func finish(
        _ what: String, _ keys: [Key], _ operation: (Key) -> Operation, isDone: @escaping (Key, Outcome) -> Bool
    ) {
        nonisolated(unsafe) var (left, open, last, progressedAt) = (keys, Set<Key>(), Outcome?.none, time.now)
        nonisolated(unsafe) let isDone = isDone
        while !left.isEmpty, time.violations.isEmpty {
            for key in time.random.shuffled(left).prefix(16) {
                open.insert(key)
                send(operation(key)) { [time] outcome in
                    open.remove(key)
                    guard isDone(key, outcome) else { return last = outcome }
                    left.removeAll { $0 == key }
                    progressedAt = time.now
                }
            }
            // At most 400 per second, which use the same share of the reserves as 50,000 on a server.
            time.run(for: 40_000)
            time.run(for: 1_200_000) { open.isEmpty }
            guard time.now > progressedAt + 20_000_000 else { continue }
            let disks = cluster.hosts.map(state)
            time.fail(.liveness, "\(left.count) \(what) keep failing with \(String(describing: last)): \(disks)")
        }
    }

    /// Call after the faults. Other processes keep their space until the deletes are done.
    func check() {
        let isFull = cluster.hosts.contains { $0.process?.core.disk.rejectsWrites == true }
        if time.random.chance(0.3) {
            for host in cluster.hosts { host.drive.volume?.capacity += 1 << 24 }
            finish("reads", acknowledged.keys.sorted(), { .get($0) }) { [self] key, outcome in
                if case .rejected = outcome { return false }
                if outcome.valueBytes != acknowledged[key] { time.fail(.durability, "\(key) was lost: \(outcome)") }
                return true
            }
        } else if isFull {
            time.count(.deletesOnFullDisks)
        }
        finish("deletes", keys, { .delete($0, .none) }) { _, outcome in
            if case .written = outcome { true } else { outcome == .absent }
        }
        if cluster.hosts.allSatisfy({ $0.drive.volume?.foreignBytes == 0 }) { resume() }
        for host in cluster.hosts { host.drive.volume?.foreignBytes = 0 }
        resume()
    }

    private func resume() {
        let puts = cluster.scenario.partitionIDs.map { put(in: $0).key }
        finish("writes after the deletes", puts, { Self.operation(($0, SpaceScenario.unit)) }) { _, outcome in
            if case .written = outcome { true } else { false }
        }
    }

    /// Why the reserves have not been restored on a disk that has the space for them.
    var missingReserve: String? {
        for host in cluster.hosts {
            guard let storage = host.process?.storage else { continue }
            let files = storage.journal.metrics
            let missing = files.missingReserveBytes + storage.directory.ballast.usedBytes
            let needed =
                space.diskReserve * 5 / 4 + 2
                * max(storage.settings.segmentBytes, storage.settings.reserves.maximumJournalBytes)
            if missing > 0, host.drive.freeBytes >= needed {
                return "\(host.name) lacks \(missing) bytes of its reserves"
            }
        }
        return nil
    }
}
