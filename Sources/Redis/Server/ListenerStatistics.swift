import KVRedisCommands
import KVRedisExecutor

/// One listener's totals, for INFO.
struct ListenerStatistics {
    struct CallTotals {
        var count: Int = 0
        var microseconds: UInt64 = 0
    }

    var connections: Int = 0
    var rejectedConnections: Int = 0
    /// The number of commands received, including those that the listener handles itself.
    var commands: Int = 0
    var inputBytes: Int = 0
    var outputBytes: Int = 0
    private(set) var commandsPerSecond: Int = 0
    /// The commands that the executor has run, by name.
    private(set) var calls: [String: CallTotals] = [:]
    private var lastSample: (commands: Int, at: UInt64)?

    /// Updates `commandsPerSecond`. `now` is in milliseconds.
    mutating func sample(now: UInt64) {
        if let last = lastSample, now > last.at {
            commandsPerSecond = (commands - last.commands) * 1_000 / Int(now - last.at)
        }
        lastSample = (commands, now)
    }

    /// Adds the requests to the totals in `calls`. The duration is divided equally among the requests, because they ran
    /// together.
    mutating func recordCalls(_ requests: ArraySlice<Request>, microseconds: UInt64) {
        let share: UInt64 = microseconds / UInt64(max(requests.count, 1))
        for request in requests {
            guard let name = request.commandName else { continue }
            calls[name, default: CallTotals()].add(share)
        }
    }
}

extension ListenerStatistics.CallTotals {
    fileprivate mutating func add(_ duration: UInt64) { (count, microseconds) = (count + 1, microseconds + duration) }
}

extension Request {
    /// The name of the command with which the client started the request.
    var commandName: String? {
        switch body {
        case .call(let call): call.command.name
        case .transaction: "exec"
        case .watch: "watch"
        default: nil
        }
    }
}
