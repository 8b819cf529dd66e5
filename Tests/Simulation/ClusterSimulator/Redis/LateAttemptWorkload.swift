@testable import KVSimulator

/// A conditional push finds no list, and another listener then creates the list. A late attempt of the push would now
/// succeed, although the reply to its client reported no effect.
final class LateAttemptWorkload: RedisWorkload {
    private unowned let clients: RedisClients
    private var pushes: [(list: String, call: RedisCall)] = []

    init(_ clients: RedisClients) { self.clients = clients }

    func step(at listener: RedisListener) {
        let list = "late:" + clients.token()
        let push = clients.call("RPUSHX \(list) late", at: listener)
        pushes.append((list, push))
        clients.submit([push]) { [clients] in
            let others = clients.listeners.filter { $0 !== listener }
            if !others.isEmpty { clients.send("RPUSH \(list) first", at: clients.time.random.pick(others)) }
        }
    }

    func check() {
        for (list, push) in pushes where push.integer == 0 && clients.query("LRANGE \(list) 0 -1").contains("late") {
            clients.fail(.outcomes, "\(push) took effect later")
        }
    }
}
