import KVProtocols
import KVReplication

@testable import KVNode
@testable import KVSimulator

/// Sends valid requests with the default timeout, and records those that fail.
final class SteadyTraffic: @unchecked Sendable {
    struct Failure {
        let at: UInt64
        let node: String
        let partition: Int
    }

    /// Adds requests whose failures are caused by their own clients.
    var isHeavy = false
    /// Oldest first.
    private(set) var failures: [Failure] = []
    private var isRunning = true
    private unowned let cluster: SimulatedCluster
    private let time: Timeline

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        time = cluster.time
    }

    func start() {
        time.every(time.random.pick([50_000, 150_000, 600_000])) { [self] in if isRunning { sendValidRequest() } }
        time.every(20_000) { [self] in if isHeavy { sendHeavyRequests() } }
    }

    func stop() { isRunning = false }

    private func sendValidRequest() {
        let key = try! Key("steady\(time.random.below(40))")
        let value = [UInt8](repeating: 1, count: time.random.pick([8, 1_500]))
        let operation: Operation = time.random.chance(0.6) ? .put(key, value: value, expiresAt: 0, .none) : .get(key)
        send(operation, timeout: 5_000_000) { [self] failure, outcome in
            time.trace("steady request failed: \(failure) \(outcome)")
            if outcome != .rejected(.overloaded) { failures.append(failure) }
        }
    }

    private func sendHeavyRequests() {
        let (hot, other) = (try! Key("{hot}a"), try! Key("{hot}b"))
        // Negative numbers cannot be mistaken for the values of the other clients' history.
        let both = Transaction(tests: [], then: [.increment(hot, by: -1), .increment(other, by: -1)], otherwise: [])
        let requests: [(Operation, UInt64)] = [
            (.transaction(both), 2_000_000), (.transaction(both), 2_000_000), (.increment(hot, by: -1), 2_000_000),
            (.get(hot), 2_000_000), (.put(hot, value: [48], expiresAt: 0, .absent), 2_000_000),
            (.put(try! Key("hasty"), value: [0], expiresAt: 0, .none), 1_000),
        ]
        for (operation, timeout) in requests {
            send(operation, timeout: timeout) { [time] _, _ in time.count(.excusedFailures) }
        }
    }

    private func send(
        _ operation: Operation, timeout: UInt64, onFailure: @escaping @Sendable (Failure, Outcome) -> Void
    ) {
        guard let process = time.random.pick(cluster.hosts).process else { return }
        let (partition, name) = (operation.key!.partition(of: cluster.scenario.partitions), process.name)
        process.put(
            .operation(partition, operation, deadline: process.deadline(after: timeout)) { [time] result in
                switch result.outcome {
                case .rejected, .unknown:
                    onFailure(Failure(at: time.now, node: name, partition: Int(partition.rawValue)), result.outcome)
                default: break
                }
            })
    }
}
