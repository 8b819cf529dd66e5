import KVProtocols
import KVReplication

@testable import KVNode
@testable import KVSimulator

/// Clients whose requests depend on each other: each follows the response to the previous one, in any partition. They
/// create, change, read and delete keys, and let some expire.
final class MomentWriters: @unchecked Sendable {
    static let prefix = Array("m/".utf8)
    /// How early a key may expire.
    private static let clockError: UInt64 = 1_000_000

    var history = MomentHistory()
    private unowned let cluster: SimulatedCluster
    private let time: Timeline
    /// The last known state of the keys without a TTL that were seen to exist.
    private var live: [Key: (write: MomentHistory.WriteID, version: Version)] = [:]
    private var expiring: [Key] = []

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        time = cluster.time
    }

    static func write(in record: Record) -> MomentHistory.WriteID? {
        record.value.flatMap { Int(String(decoding: $0.dropFirst(), as: UTF8.self)) }
    }

    /// Other checks of the simulation rely on unique values, and theirs are numbers.
    private static func value(of write: MomentHistory.WriteID) -> [UInt8] { Array("m\(write)".utf8) }

    /// Starts a client that sends this many requests.
    func burst(of steps: Int) {
        guard steps > 0, let process = time.random.pick(cluster.hosts).process else { return }
        let keys: [Key] = time.random.shuffled(live.keys.sorted())
        let partition: (Key) -> PartitionID = { [cluster] in $0.partition(of: cluster.scenario.partitions) }
        let next: () -> Void = { [self] in burst(of: steps - 1) }
        guard keys.count >= 10, let key = keys.first else { return create(expires: false, at: process, then: next) }
        switch time.random.pick(weights: [8, 3, 3, 1, 1, 1]) {
        case 0: change([key], at: process, then: next)
        case 1: change(Array(keys.filter { partition($0) == partition(key) }.prefix(2)), at: process, then: next)
        case 2: read(key, at: process, then: next)
        case 3: delete(key, at: process, then: next)
        case 4: create(expires: true, at: process, then: next)
        default: read(time.random.pick(expiring.suffix(4) + [key]), at: process, then: next)
        }
    }

    private func create(expires: Bool, at process: NodeProcess, then next: @escaping () -> Void) {
        let key = Key(unchecked: Self.prefix + Array("\(time.random.below(3))/\(history.keys.count)".utf8))
        let write = history.beginWrite(replacing: [(key, nil)], at: time.now)
        let ttl: UInt64 = time.duration(100, 1_500)
        if expires {
            expiring.append(key)
            history.allowRemoval(of: key, from: max(time.now + ttl, Self.clockError) - Self.clockError)
        }
        let expiresAt: UInt64 = expires ? time.wallMilliseconds + ttl / 1_000 : 0
        send(.put(key, value: Self.value(of: write), expiresAt: expiresAt, .none), to: process, then: next)
    }

    private func change(_ keys: [Key], at process: NodeProcess, then next: @escaping () -> Void) {
        let states = keys.sorted().map { (key: $0, state: live[$0]!) }
        let value = Self.value(of: history.beginWrite(replacing: states.map { ($0, $1.write) }, at: time.now))
        let transaction = Transaction(
            tests: states.map { Transaction.Test($0, .value(Self.value(of: $1.write))) },
            then: states.map { .put($0.key, value: value, expiresAt: 0, .none) }, otherwise: states.map { .get($0.key) }
        )
        let put = Operation.put(states[0].key, value: value, expiresAt: 0, .version([states[0].state.version]))
        send(keys.count == 1 ? put : .transaction(transaction), to: process, then: next)
    }

    private func read(_ key: Key, at process: NodeProcess, then next: @escaping () -> Void) {
        send(.get(key), to: process, then: next)
    }

    private func delete(_ key: Key, at process: NodeProcess, then next: @escaping () -> Void) {
        history.allowRemoval(of: key, from: time.now)
        live[key] = nil
        send(.delete(key, .none), to: process, then: next)
    }

    private func send(_ operation: Operation, to process: NodeProcess, then next: @escaping () -> Void) {
        let (begun, partition) = (time.now, operation.key!.partition(of: cluster.scenario.partitions))
        nonisolated(unsafe) let next = next
        process.put(
            .operation(partition, operation, deadline: process.deadline(after: 300_000)) { [self] result in
                time.trace("moment client at \(process.name): \(TraceFormat.text(operation)) -> \(result.outcome)")
                note(result.outcome, of: operation, during: begun...time.now)
                time.after(0, next)
            })
    }

    private func note(_ outcome: Outcome, of operation: Operation, during span: ClosedRange<UInt64>) {
        switch (operation, outcome) {
        case (.put(let key, let value, _, _), .written(let version, _, _, _)):
            see(key, Int(String(decoding: value.dropFirst(), as: UTF8.self)), version, during: span)
        case (.get(let key), .value(let record)): see(key, Self.write(in: record), record.version, during: span)
        case (.get(let key), .absent), (.delete(let key, _), .written), (.delete(let key, _), .absent):
            history.see(key, nil, during: span)
            live[key] = nil
        case (.transaction(let transaction), .transacted(let succeeded, let outcomes)):
            for (part, outcome) in zip(succeeded ? transaction.then : transaction.otherwise, outcomes) {
                note(outcome, of: part, during: span)
            }
        default: break
        }
    }

    private func see(_ key: Key, _ write: MomentHistory.WriteID?, _ version: Version, during span: ClosedRange<UInt64>)
    {
        history.see(key, write, during: span)
        if let write, !expiring.contains(key), version >= live[key]?.version ?? version { live[key] = (write, version) }
    }
}
