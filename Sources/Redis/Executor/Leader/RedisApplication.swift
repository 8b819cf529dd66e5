package import KVOperations
import KVProtocols
package import KVRedisCommands

/// The Redis service at a partition's leader, during one leadership. It decodes the listeners' messages, and routes
/// them to one `Executor` for each database in the partition. Such a database has a name, and contains the numbered
/// databases that SELECT chooses from.
package final class RedisApplication: PartitionApplication {
    package struct Settings: Sendable {
        package var limits = CommandLimits()
        package var largeCommits: LargeCommitLimits = LargeCommitLimits()
        package var makeScriptEngine: @Sendable () -> (any ScriptEngine)?

        package init(makeScriptEngine: @escaping @Sendable () -> (any ScriptEngine)?) {
            self.makeScriptEngine = makeScriptEngine
        }
    }

    /// The maximum size of a message that is decoded on the event loop. A longer message may have so many arguments
    /// that decoding it would stall the loop.
    private static let maximumEventLoopBytes: Int = 512 << 10

    private let host: any ApplicationHost
    private let settings: Settings
    private var random: SplitMix64
    private var executors: [(database: String, executor: Executor)] = []
    private var upload: Upload = Upload()
    private var isStopped: Bool = false

    /// Creates the application for one leadership.
    /// - Parameter seed: must differ for each leadership, because it generates the tree IDs and page stamps of
    ///   collections.
    package init(host: any ApplicationHost, settings: Settings, seed: UInt64) {
        self.host = host
        self.settings = settings
        random = SplitMix64(seed: seed)
    }

    package func receive(_ request: [UInt8], isLocal: Bool, reply: @escaping (ApplicationReply) -> Void) {
        guard request.count > Self.maximumEventLoopBytes else {
            return receive(try? ListenerMessage(decoding: request), isLocal: isLocal, reply: reply)
        }
        decodeOnWorker([request], isLocal: isLocal, reply: reply)
    }

    /// Joins and decodes a message on the worker thread. Later messages may overtake this message, as they may on the
    /// network.
    private func decodeOnWorker(_ parts: [Bytes], isLocal: Bool, reply: @escaping (ApplicationReply) -> Void) {
        var (parts, message): ([Bytes], ListenerMessage?) = (parts, nil)
        host.offload { _ in
            var bytes: Bytes = parts.removeFirst()
            bytes.reserveCapacity(parts.reduce(bytes.count) { $0 + $1.count })
            while !parts.isEmpty { bytes += parts.removeFirst() }
            message = try? ListenerMessage(decoding: bytes)
        } then: { [self] in
            guard !isStopped else { return reply(.rejected(.notLeader(leader: nil))) }
            receive(message.take(), isLocal: isLocal, reply: reply)
        }
    }

    private func receive(_ message: ListenerMessage?, isLocal: Bool, reply: @escaping (ApplicationReply) -> Void) {
        guard let message, let executor = executor(of: message.database) else { return reply(.rejected(.failed)) }
        guard case .part(let part) = message.body else {
            return executor.receive(message, isLocal: isLocal, reply: reply)
        }
        switch upload.add(part, from: message.listenerID, now: host.now) {
        case .incomplete: reply(.response([]))
        case .complete(let parts): decodeOnWorker(parts, isLocal: isLocal, reply: reply)
        case .rejected(let rejection): reply(.rejected(rejection))
        }
    }

    package func advance() {
        upload.dropIfIdle(now: host.now)
        for entry in executors { entry.executor.advance() }
    }

    package var delaysLeadershipTransfer: Bool { executors.contains { $0.executor.delaysLeadershipTransfer } }

    package func stop() {
        isStopped = true
        for entry in executors { entry.executor.stop() }
        executors = []
    }

    private func executor(of database: String) -> Executor? {
        if let entry = executors.first(where: { $0.database == database }) { return entry.executor }
        guard let layout = KeyLayout(database: database), host.ownsKey(layout.rootKey) else { return nil }
        let executor = Executor(host: host, layout: layout, settings: settings, seed: random.next())
        executors.append((database, executor))
        return executor
    }
}
