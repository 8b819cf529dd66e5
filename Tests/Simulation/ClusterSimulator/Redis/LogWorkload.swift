import KVRedisCommands

@testable import KVSimulator

/// Pipelines append one token to each of several lists. The final lists show which commands took effect, how often and
/// in which order, even for the commands whose clients never found out.
final class LogWorkload: RedisWorkload {
    private static let logs = ["log0", "log1", "log2"]

    private unowned let clients: RedisClients
    /// Each has one call for each log.
    private var pipelines: [(token: String, calls: [RedisCall])] = []
    private var reads: [(log: Int, call: RedisCall)] = []

    init(_ clients: RedisClients) { self.clients = clients }

    func step(at listener: RedisListener) {
        guard clients.time.random.chance(0.6) else {
            let log = clients.time.random.below(Self.logs.count)
            return reads.append((log, clients.send("LRANGE \(Self.logs[log]) -3 -1", at: listener)))
        }
        let token = clients.token()
        let calls = Self.logs.map { clients.call("RPUSH \($0) \(token)", at: listener) }
        pipelines.append((token, calls))
        clients.submit(calls)
    }

    func check() {
        let logs = Self.logs.map { clients.query("LRANGE \($0) 0 -1") }
        for (index, log) in logs.enumerated() {
            let appends = pipelines.map { (call: $0.calls[index], position: log.firstIndex(of: $0.token)) }
            if appends.count(where: { $0.position != nil }) != log.count {
                clients.fail(.linearizability, "\(Self.logs[index]) has a token twice, or one that was never sent")
            }
            check(appends)
            for read in reads where read.log == index { check(read.call, of: log, appends) }
        }
        for (token, calls) in pipelines {
            // A full disk rejects single commands, and the pipeline continues, as it does in Redis.
            let applied = zip(logs, calls).filter { !$1.isRejected }.map { log, _ in log.contains(token) }
            if applied.drop(while: { $0 }).contains(true) {
                clients.fail(.linearizability, "a command took effect without its predecessor: \(calls)")
            }
        }
    }

    private func check(_ appends: [(call: RedisCall, position: Int?)]) {
        for (call, position) in appends {
            if call.isRejected, position != nil { clients.fail(.outcomes, "\(call) took effect") }
            if let length = call.integer, position != length - 1 {
                clients.fail(.durability, "\(call) is at \(position.map(String.init) ?? "no position")")
            }
            for (later, other) in appends {
                guard let position, let other, other < position else { continue }
                if call.precedes(later) { clients.fail(.linearizability, "\(later) took effect before \(call)") }
                if call.listener === later.listener, call.ended < later.invoked, later.reply != nil {
                    clients.fail(.linearizability, "\(call) was abandoned, and took effect after \(later)")
                }
            }
        }
    }

    private func check(_ read: RedisCall, of log: [String], _ appends: [(call: RedisCall, position: Int?)]) {
        guard let tail = read.reply?.words else { return }
        let length = tail.last.flatMap(log.firstIndex).map { $0 + 1 } ?? 0
        if Array(log.prefix(length).suffix(3)) != tail { clients.fail(.linearizability, "\(read) was never true") }
        for case (let call, let position?) in appends
        where position < length ? read.precedes(call) : call.precedes(read) {
            clients.fail(.linearizability, "\(read) is wrong about \(call)")
        }
    }
}
