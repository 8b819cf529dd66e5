package import KVOperations
package import KVRedisCommands

/// The clocks, timers and route to the leader that a `DatabaseClient` uses. All calls are on one thread.
package protocol ClientHost: AnyObject {
    /// Monotonic milliseconds.
    var now: UInt64 { get }
    /// Milliseconds since 1970.
    var wall: UInt64 { get }
    /// The cluster level, as far as the node knows.
    var level: Int { get }
    /// Sends a message to the database's executor. `completion` is called once, after this has returned.
    func call(_ message: Bytes, timeout: UInt64, completion: @escaping (ApplicationReply) -> Void)
    /// Calls `DatabaseClient.advance` within this many milliseconds, but not before this has returned.
    func schedule(after milliseconds: UInt64)
}

/// Why requests have no response.
package enum Failure: Hashable, Sendable {
    /// They may take effect now, later or never.
    case uncertain
    // In the other cases they have had no effect, and never will.
    case unavailable
    case diskFull
    /// They were not sent to another leader, because they may have caused the failure of earlier leaders.
    case suspected
    /// The cluster level is too low.
    case unsupported
}

/// The responses to the first of the submitted requests, at least one; or the failure of all.
package enum Completion: Hashable, Sendable {
    case responses([Response])
    case failed(Failure)
}
