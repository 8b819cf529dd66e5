import KVOperations
import KVProtocols
import KVRedisCommands

@testable import KVRedisExecutor

/// A `DatabaseClient` whose messages a test can lose, delay and reject.
final class FakeListener: ClientHost {
    enum Fate {
        case delivered
        case responseLost
        /// The outcome is unknown, and the message waits in `delayed`.
        case delayed
        case responded(ApplicationReply)
        /// The leader vanishes before it has run the batch, or after.
        case leaderLost
        case leaderLostAfterCommit
        /// Nothing happens until `loseLeader`.
        case stuck
        /// The message is delivered, but the call times out.
        case timedOut
    }

    final class Result {
        /// The replies, with spaces for line breaks, or the failure. `nil` while the client waits.
        var text: String?
        var handle: DatabaseClient.Handle?

        func cancel() { handle?.cancel() }
    }

    static let timeout: UInt64 = 500

    /// The fates of the next batches, and then of all later ones.
    var nextFates: [Fate] = []
    var fate = Fate.delivered
    var nextPartFates: [Fate] = []
    var pollFate = Fate.delivered
    var pingFate = Fate.delivered
    var delayed: [Bytes] = []
    private(set) var client: DatabaseClient!
    private(set) var batches: [Batch] = []
    private(set) var polls = 0
    private(set) var timeouts: [UInt64] = []
    private unowned let partition: FakePartition
    private var replies: [() -> Void] = []
    private var stuckCalls: [(ApplicationReply) -> Void] = []

    init(_ partition: FakePartition, sender: UInt64, valueBytes: Int, timeout: UInt64) {
        self.partition = partition
        var settings = DatabaseClient.Settings(
            database: "test", listenerID: sender, address: "host:1", timeout: timeout, maximumValueBytes: valueBytes)
        settings.maximumUndividedBytes = partition.undividedBytes
        client = DatabaseClient(host: self, settings: settings)
    }

    func step() {
        for reply in exchange(&replies, with: []) { reply() }
        client.advance()
    }

    /// Submits a pipeline, without letting time pass.
    @discardableResult
    func start(_ commands: String..., from identity: ClientIdentity = ClientIdentity()) -> Result {
        start(commands, from: identity)
    }

    func start(_ commands: [String], from identity: ClientIdentity = ClientIdentity()) -> Result {
        let result = Result()
        result.handle = client.submit(commands.map { Request(.call(Request.Call(words: $0))) }, from: identity) {
            switch $0 {
            case .failed(let failure): result.text = "\(failure)"
            case .responses(let responses):
                let replies = responses.flatMap { if case .reply(let bytes) = $0 { bytes } else { Bytes() } }
                let lines = replies.split { $0 == 10 || $0 == 13 }
                result.text = String(decoding: Bytes(lines.joined(separator: [32])), as: UTF8.self)
            }
        }
        return result
    }

    @discardableResult
    func run(_ commands: String...) -> String? {
        let result = start(commands)
        partition.run(for: 2 * Self.timeout) { result.text != nil }
        return result.text
    }

    func loseLeader() {
        client.recordLostLeader()
        for finish in exchange(&stuckCalls, with: []) { finish(.unknown) }
    }

    func deliverDelayed() {
        for message in exchange(&delayed, with: []) {
            partition.application.receive(message, isLocal: false) { _ in }
            partition.run()
        }
    }

    // MARK: ClientHost

    var now: UInt64 { partition.now }
    var wallMilliseconds: UInt64 { partition.trueWall }

    func schedule(after milliseconds: UInt64) {}

    func call(_ message: Bytes, timeout: UInt64, completion: @escaping (ApplicationReply) -> Void) {
        var fate = message.isEmpty ? pingFate : pollFate
        if !message.isEmpty, case .batch(let batch) = try! ListenerMessage(decoding: message).body {
            batches.append(batch)
            timeouts.append(timeout)
            fate = nextFates.isEmpty ? self.fate : nextFates.removeFirst()
        }
        if case .part = try? ListenerMessage(decoding: message).body {
            fate = nextPartFates.isEmpty ? .delivered : nextPartFates.removeFirst()
        }
        if case .poll = try? ListenerMessage(decoding: message).body { polls += 1 }
        let finish: (ApplicationReply) -> Void = { [weak self] reply in self?.replies.append { completion(reply) } }
        switch fate {
        case .delivered: partition.application.receive(message, isLocal: false, reply: finish)
        case .responseLost: partition.application.receive(message, isLocal: false) { _ in finish(.unknown) }
        case .responded(let reply): finish(reply)
        case .stuck: stuckCalls.append(finish)
        case .leaderLost:
            stuckCalls.append(finish)
            loseLeader()
        case .leaderLostAfterCommit:
            stuckCalls.append(finish)
            partition.application.receive(message, isLocal: false) { [weak self] _ in self?.loseLeader() }
        case .timedOut:
            partition.application.receive(message, isLocal: false) { _ in }
            finish(.unknown)
        case .delayed:
            delayed.append(message)
            finish(.unknown)
        }
    }
}

extension Request.Call {
    init(words: String) { try! self.init(words.utf8.split(separator: 32).map(Array.init)) }
}
