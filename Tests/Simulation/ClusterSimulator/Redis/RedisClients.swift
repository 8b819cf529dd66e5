import KVProtocols
import KVRedisCommands
import KVRedisExecutor

@testable import KVSimulator

/// A group of Redis clients, and the checks of their responses.
protocol RedisWorkload: AnyObject {
    func step(at listener: RedisListener)
    /// Called after the faults, when only blocked commands are still waiting.
    func check()
}

/// Sends Redis commands to any node, and records the responses.
final class RedisClients {
    /// Errors that faults may cause. The command has then had no effect.
    private static let expectedErrors = ["OOM ", "ERR keys cannot be listed", "ERR no such key"]

    let time: Timeline
    private unowned let cluster: SimulatedCluster
    private var calls: [RedisCall] = []
    private var lastToken = 0
    private lazy var workloads: [any RedisWorkload] =
        [
            CounterWorkload(self), LogWorkload(self), BankWorkload(self), KeysWorkload(self), QueueWorkload(self),
            PublishWorkload(self), CollectionWorkload(self), LateAttemptWorkload(self), EventWorkload(self),
        ] + [backlog].compactMap(\.self)
    private(set) lazy var backlog = cluster.scenario.space.map { _ in BacklogWorkload(self) }

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        time = cluster.time
    }

    var listeners: [RedisListener] { cluster.hosts.compactMap(\.listener) }
    /// Without a worker thread, scans cannot wait for their checks, so KEYS and the reclaimer may then miss records.
    var isAnyDriveCorrupted: Bool { cluster.hosts.contains(where: \.drive.wasCorrupted) }

    var hasOnlyPlannedFaults: Bool { cluster.scenario.profile == .redisHandOvers }

    /// A string that no other request of the run uses.
    func token() -> String {
        lastToken += 1
        return "t\(lastToken)"
    }

    func fail(_ property: Violation.Property, _ text: String) { time.fail(property, text) }

    // MARK: The run

    func start() {
        let events =
            [.redisEvents, .redisHandOvers].contains(cluster.scenario.profile) ? [60] : backlog == nil ? [] : [1, 20]
        let weights = [2, 3, 2, 2, 5, 1, 2, 2].map { $0 * time.random.pick([1, 1, 4]) } + events
        time.every(60_000) { [self] in
            for _ in 0..<(time.isInjectingFaults ? time.random.pick([1, 1, 2, 4]) : 0) {
                time.after(time.random.below(20_000)) { [self] in
                    guard time.isInjectingFaults, let listener = time.random.pick(cluster.hosts).listener else {
                        return
                    }
                    workloads[time.random.pick(weights: weights)].step(at: listener)
                }
            }
        }
    }

    /// Why the workloads cannot be checked yet.
    var unfinishedWork: String? {
        if listeners.contains(where: { $0.delayedMessages > 0 }) { return "a delayed message got no response" }
        return calls.first { $0.isWaiting && !$0.request.isBlocking }.map { "\($0) got no response" }
    }

    /// Checks the workloads, and then deletes every key.
    func check() {
        for workload in workloads where time.violations.isEmpty { workload.check() }
        for database in 0...1 {
            let keys = query("KEYS *", database: database)
            // A scenario may verify one key per round trip, and the shortest timeout may allow only ten round trips.
            let count = cluster.scenario.redis?.timeout == 100 ? 4 : max(1, keys.count)
            for start in stride(from: 0, to: keys.count, by: count) {
                _ = query("DEL " + keys[start...].prefix(count).joined(separator: " "), database: database)
            }
        }
        time.count(.redisResends, listeners.reduce(0) { $0 + Int($1.client.resendCount) })
    }

    /// The first page or reclaim task that is still stored.
    var garbage: String? {
        guard !isAnyDriveCorrupted else { return nil }
        let prefixes = ["!p/", "!r/", "!w/"].map { RedisScenario.layout.prefix + $0.utf8 }
        let stored = cluster.hosts.filter { !$0.isLost }.flatMap(\.drive.keys)
        return stored.first { prefixes.contains(where: $0.hasPrefix) }.map { "\($0) was not reclaimed" }
    }

    // MARK: Requests

    /// Commands that are separated by semicolons form a transaction.
    func call(_ text: String, at listener: RedisListener, database: Int = 0, watches: [Request.Watch] = []) -> RedisCall
    {
        let commands = text.split(separator: ";").map { $0.split(separator: " ").map { Array($0.utf8) } }
        let body: Request.Body =
            if text.hasPrefix("WATCH") {
                .watch(Array(commands[0].dropFirst()))
            } else if let command = SettingCommands.resolve(commands[0]) {
                .call(Request.Call(command, commands[0]))
            } else if commands.count == 1 {
                .call(try! Request.Call(commands[0]))
            } else {
                .transaction(commands.map { .call(try! Request.Call($0)) }, watches: watches)
            }
        calls.append(RedisCall(calls.count, text, Request(body, database: database), listener: listener, now: time.now))
        return calls[calls.count - 1]
    }

    @discardableResult
    func send(_ text: String, at listener: RedisListener, database: Int = 0) -> RedisCall {
        let call = call(text, at: listener, database: database)
        submit([call])
        return call
    }

    /// Runs a pipeline as a connection does: the remaining commands are sent after a partial response, and a failure
    /// ends the pipeline.
    @discardableResult
    func submit(_ pipeline: [RedisCall], then next: @escaping () -> Void = {}) -> DatabaseClient.Handle {
        for call in pipeline { time.trace("redis \(call) is sent") }
        return pipeline[0].listener.client.submit(pipeline.map(\.request)) { [self] completion in
            switch completion {
            case .responses(let responses):
                for (call, response) in zip(pipeline, responses) { complete(call, response) }
                guard responses.count < pipeline.count else { return next() }
                time.count(.redisPartialBatches)
                submit(Array(pipeline[responses.count...]), then: next)
            case .failed(let failure):
                time.count(failure == .uncertain ? .redisUncertain : .redisRejections)
                for call in pipeline { call.end(isRejected: failure != .uncertain, now: time.now) }
                time.trace("redis \(pipeline) failed: \(failure)")
            }
        }
    }

    private func complete(_ call: RedisCall, _ response: Response) {
        if call.hasEnded { fail(.outcomes, "\(call) got a second response") }
        if let error = call.complete(response, now: time.now), !Self.expectedErrors.contains(where: error.hasPrefix) {
            fail(.outcomes, "\(call) got the error \(error)")
        }
        time.trace("redis \(call)")
        for byte in call.description.utf8 { time.hash.add(UInt64(byte)) }
        time.count(.redisResponses)
        if call.request.mayWrite, let action = cluster.clients.afterNextWrite.take() { time.after(0, action) }
    }

    /// Runs an idempotent command in the recovered cluster, whose disks may still be slower than the timeout.
    func query(_ text: String, database: Int = 0) -> [String] { finish(text, database: database)?.reply?.words ?? [] }

    func finish(_ text: String, database: Int = 0) -> RedisCall? {
        for _ in 0..<20 where time.violations.isEmpty {
            let call = send(text, at: time.random.pick(listeners), database: database)
            time.run(for: 40_000_000) { call.hasEnded }
            if call.reply != nil { return call }
            time.run(for: 200_000)
        }
        fail(.liveness, "\(text) keeps failing in a healthy cluster")
        return nil
    }
}
