import KVLimits
import KVNode
import KVOperations
import KVProtocols
import KVRedisExecutor
import Synchronization

/// A fixed sequence of operations, with 64 in flight. The requests' keys and values are allocated as part of the load.
enum Load: String, CaseIterable {
    case put, get, batch, transaction
    case redisSet = "SET"
    case redisGet = "GET"

    static let keys: Int = 2_048
    private static let inFlight: Int = 64
    private static let valueBytes: Int = 100
    /// Samples as the HTTP service does for `kv top`. All operations count as one second's.
    private static let sampler = RequestSampler { 0 }

    private final class Progress: Sendable {
        let finished = Atomic<Int>(0)
        let wrong = Atomic<Int>(0)

        func finish(isRight: Bool) {
            finished.add(1, ordering: .relaxed)
            if !isRight { wrong.add(1, ordering: .relaxed) }
        }

        func finish(_ outcome: Outcome) {
            switch outcome {
            case .written, .transacted(true, _): finish(isRight: true)
            default: finish(isRight: outcome.valueBytes == Load.valueBytes)
            }
        }
    }

    /// Uses each key once, in a scattered order. Returns when the backends have all writes.
    func run(on cluster: Cluster, redis: RedisHost) throws {
        let progress = Progress()
        var started: Int = 0
        try cluster.run {
            let finished: Int = progress.finished.load(ordering: .relaxed)
            let next: Range<Int> = started..<min(Self.keys, finished + Self.inFlight)
            try start(next, on: cluster, redis: redis, progress)
            started = next.upperBound
            redis.step()
            return finished == Self.keys && !cluster.nodes.contains(where: \.hasUnflushedWrites)
        }
        guard case let wrong = progress.wrong.load(ordering: .relaxed), wrong > 0 else { return }
        throw Failure("\(wrong) operations of the load \(rawValue) had a wrong result")
    }

    private func start(_ numbers: Range<Int>, on cluster: Cluster, redis: RedisHost, _ progress: Progress) throws {
        guard !numbers.isEmpty else { return }
        switch self {
        case .put, .get, .transaction:
            for number in numbers {
                let (operation, partition) = operation(number)
                cluster.leader(of: partition).submit(operation, in: partition) { progress.finish($0.outcome) }
            }
        case .batch:
            var batches: [[(id: Int, operation: Operation)]] = [[], [], []]
            for number in numbers {
                let (operation, partition) = operation(number)
                batches[cluster.leaderIndex(of: partition)].append((number, operation))
            }
            for (node, batch) in zip(cluster.nodes, batches) { node.submit(batch) { progress.finish($1.outcome) } }
        case .redisSet, .redisGet:
            for number in numbers { try send(number, to: redis.client, progress) }
        }
    }

    private func operation(_ number: Int) -> (Operation, PartitionID) {
        let key = Key(unchecked: Self.name(number))
        let partition: PartitionID = key.partition(of: Cluster.partitions)
        Self.sampler.record(.init(key.bytes, .key, isWrite: self != .get, token: "", address: "127.0.0.1"))
        if self == .get { return (.get(key), partition) }
        let put: Operation = .put(key, value: Self.value(), expiresAt: 0, .none)
        guard self == .transaction else { return (put, partition) }
        let tagged = Key(unchecked: [UInt8(ascii: "{")] + key.bytes + [UInt8(ascii: "}")])
        let writes: [Operation] = [put, .put(tagged, value: Self.value(), expiresAt: 0, .none)]
        return (.transaction(Transaction(tests: [.init(key, .present)], then: writes, otherwise: [])), partition)
    }

    private func send(_ number: Int, to client: DatabaseClient, _ progress: Progress) throws {
        let (command, key) = (Array(rawValue.utf8), Self.name(number))
        let call = try Request.Call(self == .redisSet ? [command, key, Self.value()] : [command, key])
        let length: Int = self == .redisSet ? "+OK\r\n".utf8.count : "$100\r\n\r\n".utf8.count + Self.valueBytes
        _ = client.submit([Request(.call(call))]) { completion in
            guard case .responses(let responses) = completion, case .reply(let reply)? = responses.first else {
                return progress.finish(isRight: false)
            }
            progress.finish(isRight: reply.count == length)
        }
    }

    /// Ten bytes. An odd factor permutes the numbers below a power of two.
    private static func name(_ number: Int) -> [UInt8] {
        var (name, rest) = (Array("key0000000".utf8), number * 5_237 % keys)
        for index in (3..<name.count).reversed() {
            name[index] += UInt8(rest % 10)
            rest /= 10
        }
        return name
    }

    private static func value() -> [UInt8] { [UInt8](repeating: UInt8(ascii: "v"), count: valueBytes) }
}
