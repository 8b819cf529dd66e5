import KVOperations
import KVProtocols
import KVRedisCommands

@testable import KVNode
@testable import KVStorage
@testable import KVRedisExecutor
@testable import KVSimulator

/// The Redis listener of one process: the real `DatabaseClient`, without sockets. It dies with its process.
final class RedisListener: ClientHost, @unchecked Sendable {
    let process: NodeProcess
    private(set) var client: DatabaseClient!
    /// The messages that were reported as lost, but will still arrive.
    private(set) var delayedMessages = 0
    private let partition: PartitionID
    private let scenario: RedisScenario
    private let time: Timeline
    private var nextAdvance = UInt64.max

    init(_ process: NodeProcess, scenario: RedisScenario, partitions: Int, time: Timeline) {
        self.process = process
        self.scenario = scenario
        self.time = time
        partition = RedisScenario.layout.rootKey.partition(of: partitions)
        let settings = DatabaseClient.Settings(
            database: RedisScenario.database, listenerID: time.random.next(), address: "\(process.name):4",
            timeout: scenario.timeout, maximumValueBytes: 1 << 20)
        client = DatabaseClient(host: self, settings: settings)
        schedule(after: 0)
    }

    var now: UInt64 { process.deadline(after: 0) }
    var wallMilliseconds: UInt64 { process.exchange.clock.cluster.milliseconds() }

    func trace(_ text: String) { time.trace("\(process.name): \(text)") }

    func schedule(after milliseconds: UInt64) {
        let delay = 1_000 * min(milliseconds, 60_000) + 50
        guard time.now + delay < nextAdvance else { return }
        nextAdvance = time.now + delay
        process.after(delay) { [self] in
            guard time.now >= nextAdvance else { return }
            nextAdvance = .max
            client.advance()
        }
    }

    /// Links rarely break at the right moment, so this also loses responses and delays requests itself.
    func call(_ message: Bytes, timeout: UInt64, completion: @escaping (ApplicationReply) -> Void) {
        guard scenario.isMishap(time) else { return send(message, timeout: timeout, completion: completion) }
        guard time.random.chance(0.5) else {
            return send(message, timeout: timeout) { [self] _ in
                process.after(time.duration(1, 1, 1, 30)) { completion(.unknown) }
            }
        }
        delayedMessages += 1
        process.after(time.duration(5, 50, 200, 700)) { [self] in
            send(message, timeout: timeout) { [self] _ in delayedMessages -= 1 }
        }
        process.after(time.duration(1, 1, 1, 150)) { completion(.unknown) }
    }

    private func send(_ message: Bytes, timeout: UInt64, completion: @escaping (ApplicationReply) -> Void) {
        process.perform { [self] core in
            var isResponded = false
            let finish: (ApplicationReply) -> Void = { [self] reply in
                if exchange(&isResponded, with: true) { time.fail(.outcomes, "a message got a second response") }
                process.after(0) { completion(reply) }
            }
            guard let core else { return finish(.rejected(.failed)) }
            core.applicationCalls.call(partition, message, timeout: timeout, completion: finish)
        }
    }
}

extension NodeProcess {
    /// Runs `action` in a turn of the core.
    func perform(_ action: @escaping (NodeCore?) -> Void) {
        nonisolated(unsafe) let action = action
        put(.perform { action($0) })
    }
}
