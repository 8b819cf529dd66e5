import KVRedisCommands
import KVRedisExecutor

@testable import KVSimulator

/// INCR takes effect exactly once, and GET is never stale.
final class CounterWorkload: RedisWorkload {
    private unowned let clients: RedisClients
    private var increments: [RedisCall] = []
    private var reads: [RedisCall] = []

    init(_ clients: RedisClients) { self.clients = clients }

    func step(at listener: RedisListener) {
        if clients.time.random.chance(0.5) {
            increments.append(clients.send("INCR counter", at: listener))
        } else {
            reads.append(clients.send("GET counter", at: listener))
        }
    }

    func check() {
        let all = (increments + reads + [clients.finish("GET counter")].compactMap { $0 }).filter { $0.reply != nil }
        let value: (RedisCall) -> Int = { $0.reply?.words.first.flatMap { Int($0) } ?? 0 }
        var results: Set<Int> = []
        for call in all {
            let isIncrement = call.integer != nil
            let least = (all.filter { $0.precedes(call) }.map(value).max() ?? 0) + (isIncrement ? 1 : 0)
            let most = increments.count { !$0.isRejected && !call.precedes($0) }
            if value(call) < least || value(call) > most {
                clients.fail(.linearizability, "\(call) is not between \(least) and \(most)")
            }
            if isIncrement, !results.insert(value(call)).inserted {
                clients.fail(.linearizability, "\(call) repeats the result of another increment")
            }
        }
    }
}

/// Transfers, with and without WATCH, never change the total of the accounts.
final class BankWorkload: RedisWorkload {
    private static let accounts = ["a", "b", "c"]
    private static let audit = "MGET " + accounts.joined(separator: " ")

    private unowned let clients: RedisClients
    private var audits: [RedisCall] = []

    init(_ clients: RedisClients) { self.clients = clients }

    func step(at listener: RedisListener) {
        let (accounts, amount) = (clients.time.random.shuffled(Self.accounts), 1 + clients.time.random.below(1_000))
        switch clients.time.random.below(4) as Int {
        case 0: audits.append(clients.send(Self.audit, at: listener))
        case 1: clients.send("DECRBY \(accounts[0]) \(amount); INCRBY \(accounts[1]) \(amount)", at: listener)
        default: transfer(amount, from: accounts[0], to: accounts[1], at: listener)
        }
    }

    /// Computes the new balance at the client, which is safe only if EXEC notices every change since WATCH.
    private func transfer(_ amount: Int, from source: String, to target: String, at listener: RedisListener) {
        let watch = clients.call("WATCH \(source)", at: listener)
        clients.submit([watch]) { [clients] in
            guard case .versions(let versions) = watch.response else { return }
            let read = clients.call("GET \(source)", at: listener)
            clients.submit([read]) {
                guard let reply = read.reply else { return }
                let balance = reply.words.first.flatMap { Int($0) } ?? 0
                let exec = clients.call(
                    "SET \(source) \(balance - amount); INCRBY \(target) \(amount)", at: listener,
                    watches: [Request.Watch(database: 0, key: Array(source.utf8), version: versions[0])])
                clients.submit([exec]) { if exec.reply == .null { clients.time.count(.redisAbortedTransactions) } }
            }
        }
    }

    func check() {
        for call in audits + [clients.finish(Self.audit)].compactMap({ $0 }) {
            let total = (call.reply?.words ?? []).compactMap { Int($0) }.reduce(0, +)
            if total != 0 { clients.fail(.linearizability, "\(call) has a total of \(total)") }
        }
    }
}

/// KEYS, which reads the leader's replica without comparing it, lists exactly the keys that exist.
final class KeysWorkload: RedisWorkload {
    private unowned let clients: RedisClients
    private var keys: [(name: String, set: RedisCall, delete: RedisCall?)] = []
    private var listings: [RedisCall] = []

    init(_ clients: RedisClients) { self.clients = clients }

    func step(at listener: RedisListener) {
        let live = keys.indices.filter { keys[$0].set.reply != nil && keys[$0].delete == nil }
        switch clients.time.random.below(5) as Int {
        case 0, 1:
            let name = "key:" + clients.token()
            keys.append((name, clients.send("SET \(name) 1", at: listener), nil))
        case 2 where !live.isEmpty:
            let index = clients.time.random.pick(live)
            keys[index].delete = clients.send("DEL \(keys[index].name)", at: listener)
        default: listings.append(clients.send("KEYS key:*", at: listener))
        }
    }

    func check() {
        for case let delete? in keys.map(\.delete) where delete.integer == 0 {
            clients.fail(.linearizability, "\(delete) did not find its key")
        }
        guard !clients.isAnyDriveCorrupted else { return }
        for listing in listings + [clients.finish("KEYS key:*")].compactMap({ $0 }) {
            guard let names = listing.reply?.words else { continue }
            for (name, set, delete) in keys {
                let mayBeDeleted = delete.map { !$0.isRejected && !listing.precedes($0) } ?? false
                let isPresent = set.precedes(listing) && !mayBeDeleted
                let isAbsent = set.isRejected || listing.precedes(set) || delete?.precedes(listing) == true
                if names.contains(name) ? isAbsent : isPresent {
                    clients.fail(.linearizability, "\(listing) is wrong about \(set)")
                }
            }
        }
    }
}
