import KVProtocols
import KVRedisCommands

/// Identifies the client that has sent a submission, so that a `Lane` can let different clients take turns. A client is
/// a connection together with its access token.
package struct ClientIdentity: Hashable, Sendable {
    let token: String
    let connection: Int

    package init(token: String = "", connection: Int = 0) {
        self.token = token
        self.connection = connection
    }
}

/// A sequence of one client's requests, which run in order, together with their deadlines and completion.
final class Submission {
    /// Common commands whose work is bounded by the size of their arguments and of one value per argument.
    private static let simpleCommands: Set<String> = [
        "append", "blmove", "blpop", "brpop", "brpoplpush", "bzpopmax", "bzpopmin", "decr", "decrby", "del", "exists",
        "expire", "expireat", "get", "getdel", "getex", "getset", "hdel", "hexists", "hget", "hincrby", "hlen", "hmget",
        "hmset", "hset", "hsetnx", "incr", "incrby", "lindex", "llen", "lmove", "lpush", "mget", "mset", "persist",
        "pexpire", "pexpireat", "psetex", "pttl", "publish", "rpoplpush", "rpush", "sadd", "scard", "set", "setex",
        "setnx", "sismember", "srem", "strlen", "ttl", "type", "unlink", "zadd", "zcard", "zincrby", "zrem", "zscore",
    ]
    private static let maximumSimpleArguments = 64

    private(set) var requests: [Request]
    let client: ClientIdentity
    /// When the submission fails if it is still unfinished and is known to have had no effect.
    let deadline: UInt64
    /// When the submission fails even if it may have taken effect.
    let finalDeadline: UInt64
    /// Whether the submission has been part of a batch, so that it may have taken effect.
    var isSent: Bool = false
    /// Whether the submission may have caused a leader to fail. If so, it must not run again.
    private(set) var isSuspectedOfLeaderFailure = false
    private var lostLeaderCount = 0
    private var hasIgnoredLeaderLoss: Bool = false
    private var completion: ((Completion) -> Void)?

    init(
        _ requests: [Request], from client: ClientIdentity = ClientIdentity(), deadline: UInt64, finalDeadline: UInt64,
        completion: @escaping (Completion) -> Void
    ) {
        self.requests = requests
        self.client = client
        self.deadline = deadline
        self.finalDeadline = finalDeadline
        self.completion = completion
    }

    var isAwaitingResult: Bool { completion != nil }

    /// Whether the submission has only simple commands with few arguments, so that it is unlikely to be the cause of a
    /// leader's failure.
    var isSmallAndSimple: Bool {
        requests.allSatisfy { request in
            let calls = request.calls
            return calls.reduce(0) { $0 + $1.arguments.count } <= Self.maximumSimpleArguments
                && calls.allSatisfy { call in
                    Self.simpleCommands.contains(call.command.name)
                        || call.arguments.count == 2 && ["lpop", "rpop"].contains(call.command.name)
                }
        }
    }

    /// Whether the submission has only simple commands, of any size. A long wait is then explained by the submission's
    /// size, rather than by a command that may have hung the leader.
    var hasOnlySimpleCommands: Bool {
        requests.allSatisfy { $0.calls.allSatisfy { Self.simpleCommands.contains($0.command.name) } }
    }

    /// The requests to send in the next attempt. The requests of a finished, cancelled or suspected submission are
    /// replaced with empty placeholders.
    func requestsToSend() -> [Request] {
        guard isAwaitingResult, !isSuspectedOfLeaderFailure else {
            return requests.map { _ in Request(.responded([])) }
        }
        guard lostLeaderCount > 0 else { return requests }
        var marked = requests
        for index in marked.indices { marked[index].wasInFlightAtLeaderFailure = true }
        return marked
    }

    func finish(_ result: Completion) { completion.take()?(result) }

    /// Drops the completion. Also releases the requests unless a batch needs them, because a queue may keep a cancelled
    /// submission for a while.
    func cancel() {
        completion = nil
        if !isSent { requests = [] }
    }

    /// Records that a leader disappeared while it was processing this submission.
    /// - Parameter wasStuck: whether the leader had been alive for a while without finishing the batch. That points to
    ///   the batch as the cause, because an ordinary failure is sudden.
    /// - Parameter wasCommitting: whether the leader was committing a `WriteSet` (writes too large for one
    ///   transaction). That explains the wait, and shows that no command was running, so the first such failure does
    ///   not count against the submission.
    func recordLostLeader(wasStuck: Bool, wasCommitting: Bool) {
        if wasCommitting, !exchange(&hasIgnoredLeaderLoss, with: true) { return }
        lostLeaderCount += 1
        isSuspectedOfLeaderFailure =
            isSuspectedOfLeaderFailure || lostLeaderCount >= (isSmallAndSimple ? 3 : wasStuck && !wasCommitting ? 1 : 2)
    }
}
