import KVProtocols
import KVRedisCommands

/// The executor's in-memory state that outlives a group commit. Losing it is safe, so a group commit changes it before
/// the transaction is known to have succeeded, and a new leader starts with an empty state.
final class Environment: CommandEnvironment {
    let cursors: CursorTable
    let listeners: Listeners
    let absentKeyWatches: AbsentKeyWatches
    var waitList = WaitList()
    /// Whether the running command must leave a key's elements to the clients that are already blocked on that key.
    var yieldsToWaiters = true
    private let makeScriptEngine: () -> (any ScriptEngine)?
    private(set) lazy var scriptEngine: (any ScriptEngine)? = makeScriptEngine()

    init(seed: UInt64, now: UInt64, makeScriptEngine: @escaping () -> (any ScriptEngine)?) {
        var random = SplitMix64(seed: seed)
        cursors = CursorTable(seed: random.next())
        listeners = Listeners(seed: random.next(), now: now)
        absentKeyWatches = AbsentKeyWatches(seed: random.next())
        self.makeScriptEngine = makeScriptEngine
    }

    func waiterCount(for key: Bytes, in database: Int, type: ValueType, group: Bytes?, before ticket: UInt64?) -> Int {
        guard yieldsToWaiters, !waitList.isEmpty else { return 0 }
        let target: WaitList.Target = WaitList.Target(database: database, key: key, type: type, group: group)
        return waitList.waiterCount(for: target, before: ticket)
    }

    /// Returns how many of the clients that are blocked on a stream should retry; `Int.max` for all of them. For a
    /// consumer group, it also records the stream's expiry time in `waitList`.
    func wakeCount(ofStream target: WaitList.Target, in keyspace: Keyspace) throws -> Int {
        guard let group = target.group else { return .max }
        keyspace.records.beginNextRequest()
        let (count, expiresAt): (Int, UInt64) = try keyspace.wakeCountAndExpiry(
            ofGroup: group, at: target.key, in: target.database)
        waitList.recordExpiry(of: target, at: expiresAt)
        return count
    }

    var subscriberCountsByPattern: [Bytes: Int] { listeners.subscriberCountsByPattern }
    var subscriberCountsByListener: [[Topic: Int]] { listeners.subscriptions }
}
