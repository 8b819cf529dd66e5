import KVProtocols
import KVRedisCommands
import KVRedisExecutor

/// A connection's watched keys, and its commands between MULTI and EXEC.
struct TransactionState {
    private struct WatchedKey: Hashable {
        let database: Int
        let key: Bytes
    }

    private(set) var isOpen = false
    private var calls: [Request.Call] = []
    private var callBytes = 0
    private var hasQueueingFailed = false
    private var watches: [Request.Watch] = []
    private var watchedKeys: Set<WatchedKey> = []
    private var watchBytes = 0
    /// Whether a WATCH has failed. A client may ignore that error, and its transaction must not then run
    /// unconditionally.
    private var hasWatchFailed = false

    var bytes: Int { callBytes + watchBytes }
    var queuedCount: Int { calls.count }

    mutating func open() { isOpen = true }

    /// Discards the queued commands, and makes EXEC fail with EXECABORT.
    mutating func fail() { (hasQueueingFailed, calls, callBytes) = (true, [], 0) }
    mutating func failWatch() { hasWatchFailed = true }

    mutating func queue(_ call: Request.Call) throws {
        guard !hasQueueingFailed else { return }
        callBytes += call.bytes
        guard calls.count < ListenerLimits.maximumQueuedCommands, callBytes <= ListenerLimits.maximumQueuedBytes else {
            fail()
            throw CommandError(
                "a transaction is limited to \(ListenerLimits.maximumQueuedCommands) commands and \(ListenerLimits.maximumQueuedBytes) bytes"
            )
        }
        calls.append(call)
    }

    /// Returns the keys that are not watched yet, because watching a key again must not hide an earlier change to it.
    /// If these keys would exceed the limits, marks the WATCH as failed and throws.
    mutating func validateNewWatchKeys(_ keys: ArraySlice<Bytes>, in database: Int) throws -> [Bytes] {
        var seen: Set<Bytes> = []
        let new = keys.filter {
            !watchedKeys.contains(WatchedKey(database: database, key: $0)) && seen.insert($0).inserted
        }
        guard watches.count + new.count <= ListenerLimits.maximumWatchedKeys,
            new.reduce(watchBytes, { $0 + $1.count }) <= ListenerLimits.maximumWatchedBytes
        else {
            failWatch()
            throw CommandError(
                "WATCH is limited to \(ListenerLimits.maximumWatchedKeys) keys and \(ListenerLimits.maximumWatchedBytes) bytes"
            )
        }
        return new
    }

    mutating func watch(_ keys: [Bytes], _ versions: [Version?], in database: Int) {
        for (key, version) in zip(keys, versions) {
            watchedKeys.insert(WatchedKey(database: database, key: key))
            watches.append(Request.Watch(database: database, key: key, version: version))
            watchBytes += key.count
        }
    }

    /// Returns the request body for EXEC, or `nil` if a WATCH has failed.
    /// - Parameter respond: returns the step for a queued command that the listener handles itself, because it has no
    ///   `handler` for the executor to run.
    func makeRequestBody(respond: (Request.Call) -> Request.Step) throws -> Request.Body? {
        guard !hasQueueingFailed else {
            throw CommandError(code: "EXECABORT", "Transaction discarded because of previous errors.")
        }
        guard !hasWatchFailed else { return nil }
        var bytes = callBytes
        let steps = try calls.map { call -> Request.Step in
            guard call.command.handler == nil else { return .call(call) }
            let step: Request.Step = respond(call)
            switch step {
            case .responded(let reply): bytes += reply.count
            case .call(let call): bytes += call.bytes
            }
            guard bytes <= ListenerLimits.maximumQueuedBytes else {
                throw CommandError(
                    code: "EXECABORT",
                    "Transaction discarded because it exceeds \(ListenerLimits.maximumQueuedBytes) bytes")
            }
            return step
        }
        return .transaction(steps, watches: watches)
    }
}
