import KVRedisCommands
import KVRedisExecutor

@testable import KVSimulator

/// Producers push unique jobs, and consumers take them with BRPOP or BLMOVE. Each queue is used only briefly, because a
/// later push would hide a lost wake-up.
final class QueueWorkload: RedisWorkload {
    private final class Queue {
        let name: String
        /// BLMOVE keeps its jobs, so even an uncertain one does not excuse a loss.
        let isMoved: Bool
        var pushes: [(job: String, call: RedisCall)] = []
        var pops: [RedisCall] = []

        init(_ name: String, isMoved: Bool) {
            self.name = name
            self.isMoved = isMoved
        }

        var waiting: [RedisCall] { pops.filter(\.isWaiting) }
    }

    private unowned let clients: RedisClients
    private let time: Timeline
    private var queues: [Queue] = []

    init(_ clients: RedisClients) {
        self.clients = clients
        time = clients.time
    }

    func step(at listener: RedisListener) {
        if queues.isEmpty || time.random.chance(0.1) {
            queues.append(Queue("queue\(queues.count)", isMoved: time.random.chance(0.5)))
        }
        let queue = queues[queues.count - 1]
        guard time.random.chance(0.55) else { return push(onto: queue, at: listener) }
        let timeout = time.random.pick(["0", "0", "0", "0.05", "0.5"])
        let command = queue.isMoved ? "BLMOVE \(queue.name) \(queue.name):done RIGHT LEFT" : "BRPOP none \(queue.name)"
        let pop = clients.call("\(command) \(timeout)", at: listener)
        queue.pops.append(pop)
        let handle = clients.submit([pop]) { [time] in
            if pop.reply != .null, pop.returned > pop.invoked + 200_000 { time.count(.redisWakeUps) }
        }
        guard time.random.chance(0.15) else { return }
        listener.process.after(time.duration(2, 30, 300)) { [time] in
            guard pop.isWaiting else { return }
            handle.cancel()
            pop.end(isRejected: false, now: time.now)
        }
    }

    private func push(onto queue: Queue, at listener: RedisListener) {
        let job = clients.token() + String(repeating: "-", count: time.random.pick([0, 0, 40]))
        queue.pushes.append((job, clients.send("LPUSH \(queue.name) \(job)", at: listener)))
    }

    func check() {
        for queue in queues { requireProgress(queue) }
        // The remaining consumers have been waiting through the faults, and a new job must still reach each of them.
        for _ in 0..<20 where queues.contains(where: { !$0.waiting.isEmpty }) {
            for queue in queues {
                for _ in queue.waiting { push(onto: queue, at: time.random.pick(clients.listeners)) }
            }
            time.run(for: 40_000_000) { clients.unfinishedWork == nil }
            for queue in queues { requireProgress(queue) }
        }
        for queue in queues where time.violations.isEmpty {
            if let pop = queue.waiting.first { clients.fail(.liveness, "\(pop) was never served") }
            // One transaction, because a consumer that has left may still have an attempt in flight.
            let reply = clients.query("LRANGE \(queue.name) 0 -1; EXISTS none; LRANGE \(queue.name):done 0 -1")
            let lists = reply.split(separator: "0", omittingEmptySubsequences: false).map(Array.init)
            guard lists.count == 2 else { return }
            checkJobs(of: queue, remaining: lists[0], moved: lists[1])
            checkOrder(of: queue, remaining: lists[0])
        }
    }

    /// No consumer stays blocked while the queue has jobs. LLEN wakes none of them.
    private func requireProgress(_ queue: Queue) {
        let deadline = time.now + 10_000_000
        while let pop = queue.waiting.first, time.violations.isEmpty, clients.query("LLEN \(queue.name)") != ["0"] {
            if time.now > deadline { clients.fail(.liveness, "\(pop) is blocked although its queue has jobs") }
            time.run(for: 500_000) { queue.waiting.isEmpty }
        }
    }

    private func checkJobs(of queue: Queue, remaining: [String], moved: [String]) {
        let delivered = queue.pops.compactMap(\.reply?.words.last)
        let found = remaining + (queue.isMoved ? moved : delivered)
        if Set(found).count < found.count || Set(delivered).count < delivered.count {
            clients.fail(.linearizability, "\(queue.name) has a job twice: \(found), delivered \(delivered)")
        }
        for job in found + delivered
        where !found.contains(job) || !queue.pushes.contains(where: { $0.job == job && !$0.call.isRejected }) {
            clients.fail(.linearizability, "\(job) of \(queue.name) was not pushed, or was delivered but not moved")
        }
        let missing = queue.pushes.filter { $0.call.reply != nil && !found.contains($0.job) }.map(\.call)
        let undelivered = queue.isMoved ? moved.count - delivered.count : missing.count
        if undelivered > queue.pops.count(where: \.isUncertain) || queue.isMoved && !missing.isEmpty {
            clients.fail(.durability, "\(queue.name) lost jobs: \(undelivered) not delivered, \(missing) missing")
        }
    }

    private func checkOrder(of queue: Queue, remaining: [String]) {
        for (job, push) in queue.pushes {
            let taker = queue.pops.first { $0.reply?.words.last == job }
            // These pops ended while the job was certainly in the queue.
            for pop in queue.pops where pop.reply != nil && (taker.map(pop.precedes) ?? remaining.contains(job)) {
                let other = queue.pushes.first { $0.job == pop.reply?.words.last }?.call
                if push.precedes(other ?? pop) { clients.fail(.linearizability, "\(pop) skipped \(push)") }
            }
        }
    }
}
