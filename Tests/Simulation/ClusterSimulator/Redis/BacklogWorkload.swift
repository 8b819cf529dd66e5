import KVRedisCommands

@testable import KVNode
@testable import KVSimulator
@testable import KVStorage

/// A list and a stream are filled while there is space. Consumers drain them while the disks fill up, and must be able
/// to finish that although the disks stay full. No element is delivered twice, and only an uncertain pop loses one.
final class BacklogWorkload: RedisWorkload {
    private static let length = 200
    /// Half of the volume of values that the journal's reserve can hold, minus a margin for transactions in progress.
    private static let halfReserve = (22 << 20) / SpaceScenario.scale

    private unowned let clients: RedisClients
    private let time: Timeline
    private var pops: [RedisCall] = []
    private var lastEntry = 0

    init(_ clients: RedisClients) {
        self.clients = clients
        time = clients.time
    }

    /// Call before the faults. A healthy cluster needs no retry, which would add an element twice.
    func fill() {
        let jobs = (0..<Self.length).map { "job\($0)" }.joined(separator: " ")
        let entries = (1...20).map { "XADD feed \($0) a \($0)" }
        for command in ["RPUSH backlog \(jobs)"] + entries + [
            "XGROUP CREATE feed g 0", "XREADGROUP GROUP g c STREAMS feed >",
        ] {
            _ = clients.query(command)
        }
    }

    func step(at listener: RedisListener) {
        guard time.random.chance(0.2) else { return pops.append(clients.send("LPOP backlog", at: listener)) }
        lastEntry += 1
        clients.send("XACK feed g \(lastEntry); XDEL feed \(lastEntry)", at: listener)
    }

    /// Call after the faults, before anything frees space.
    func drain(on hosts: [NodeHost]) {
        let isFull = hosts.allSatisfy { $0.process?.core.disk.rejectsWrites != false }
        // A batch whose outcome is unknown holds up its listener for 35 seconds.
        let deadline = time.now + 90_000_000
        for command in Array(repeating: "LPOP backlog", count: 10) + ["XACK feed g 19", "XTRIM feed MAXLEN 1"] {
            while true {
                let call = clients.send(command, at: time.random.pick(clients.listeners))
                if command.hasPrefix("LPOP") { pops.append(call) }
                time.run(for: 40_000_000) { !call.isWaiting }
                if call.reply != nil { break }
                // Writes that were in flight have taken the reserve.
                if hosts.contains(where: { $0.process?.storage.view.unflushedJournalBytes ?? 0 > Self.halfReserve }) {
                    return
                }
                if time.now > deadline { return clients.fail(.liveness, "\(call) keeps failing after the faults") }
                time.run(for: 200_000)
            }
        }
        if isFull { time.count(.removalsOnFullDisks) }
    }

    func check() {
        let found = pops.compactMap(\.reply?.words.first) + clients.query("LRANGE backlog 0 -1")
        if Set(found).count < found.count { clients.fail(.linearizability, "the backlog had a job twice: \(found)") }
        if found.count + pops.count(where: \.isUncertain) < Self.length {
            clients.fail(.durability, "the backlog lost jobs: \(found)")
        }
    }
}
