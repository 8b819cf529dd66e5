package import KVOperations
package import KVRedisCommands

/// The clocks, timers and route to the leader that a `DatabaseClient` uses. All calls are on one thread.
package protocol ClientHost: AnyObject {
    /// The monotonic time in milliseconds.
    var now: UInt64 { get }
    /// The wall-clock time in milliseconds since 1970.
    var wallMilliseconds: UInt64 { get }
    /// Sends a message to the database's executor. `completion` is called once, after this method has returned.
    func call(_ message: Bytes, timeout: UInt64, completion: @escaping (ApplicationReply) -> Void)
    /// Arranges a call of `DatabaseClient.advance` within this many milliseconds, but not before this method has
    /// returned.
    func schedule(after milliseconds: UInt64)
}

/// The reason why requests got no response.
package enum Failure: Hashable, Sendable {
    /// The requests may take effect now, later or never.
    case uncertain
    // In the remaining cases, the requests have had no effect, and never will.
    case unavailable
    case diskFull
    /// The requests were not sent to another leader, because they may have caused earlier leaders to fail.
    case suspectedOfLeaderFailure
}

/// The result of a submission: the failure of all its requests, or their responses in order. There is at least one
/// response, but there may be fewer responses than requests.
package enum Completion: Hashable, Sendable {
    case responses([Response])
    case failed(Failure)
}
