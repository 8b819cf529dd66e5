import KVProtocols
import KVRedisCommands

/// The state that outlives a group commit. None of it affects safety, so a group commit changes it without waiting for
/// its transaction, and a new leader starts without it.
final class Environment: CommandEnvironment {
    let cursors: CursorTable
    let listeners: Listeners
    var waitList = WaitList()
    /// Whether the running command has to leave elements for the clients that wait.
    var yieldsToWaiters = true
    private let makeEngine: () -> (any ScriptEngine)?
    private(set) lazy var scripts: (any ScriptEngine)? = makeEngine()

    init(seed: UInt64, makeEngine: @escaping () -> (any ScriptEngine)?) {
        var random = SplitMix64(seed: seed)
        (cursors, listeners) = (CursorTable(seed: random.next()), Listeners(seed: random.next()))
        self.makeEngine = makeEngine
    }

    func waiters(for key: Bytes, in database: Int, type: ValueType, before ticket: UInt64?) -> Int {
        guard yieldsToWaiters, !waitList.isEmpty else { return 0 }
        return waitList.count(for: WaitList.Target(database: database, key: key, type: type), before: ticket)
    }

    var patterns: [Bytes: Int] { listeners.patterns }
    var subscriptions: [[Topic: Int]] { listeners.subscriptions }
}
