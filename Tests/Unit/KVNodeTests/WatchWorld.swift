import KVProtocols
import KVReplication
import KVSystem
import KVPeers
import Synchronization

@testable import KVNode

/// A hub and the real polls of three leaders over model logs, with clients that check every delivery against them.
final class WatchWorld: WatchRoutes {
    final class Client {
        let scope: WatchScope
        var cursor: WatchCursor
        var id = 0
        var busyUntil: UInt64?
        var isStalled = false
        var isBehind = true
        var resets = 0
        var beganWithReset: Bool?
        /// The length of each log when it connected.
        var committed: [Int] = []
        /// The changes after `cursor`.
        var received: [ChosenChange] = []

        init(_ scope: WatchScope, _ cursor: WatchCursor) {
            self.scope = scope
            self.cursor = cursor
        }
    }

    private final class Replies: Sendable {
        let all = Mutex<[(WatchPoll, PeerReply?)]>([])
    }

    let hub: WatchHub
    var random: SplitMix64
    var clients: [Int: Client] = [:]
    var leaders: [Int?]
    /// Until then, a partition's leader cannot report.
    var silentUntil: [UInt64]
    /// The number of changes that a leader remembers.
    var retention = Int.max
    var isLossy = false
    /// Whether leaders repeat positions that they have not checked, as those of 0.4.0 do.
    var echoes = false
    private(set) var now: UInt64 = 1_000
    private(set) var problems: [String] = []
    private(set) var polls = 0
    private(set) var delivered = 0
    private var logs: [[ChosenChange]]
    private var nodes = [WatchPollQueue(), WatchPollQueue(), WatchPollQueue()]
    private let replies = Replies()
    private var inFlight: [(at: UInt64, poll: WatchPoll, reply: PeerReply?)] = []
    private var lastID = 0

    init(seed: UInt64, partitions: Int, limits: WatchHub.Limits = .init()) {
        hub = WatchHub(limits: limits)
        random = SplitMix64(seed: seed)
        leaders = (0..<partitions).map { $0 % 3 }
        silentUntil = leaders.map { _ in 0 }
        logs = leaders.map { _ in [] }
    }

    static func version(_ sequence: Int) -> Version {
        Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: UInt64(sequence))
    }

    func leader(of partition: Int) -> NodeID? {
        (isLossy && random.below(4) == 0 ? random.below(3) : leaders[partition]).map { NodeID(UInt32($0)) }
    }

    func isDisconnected(fromReplicaOf partition: Int) -> Bool { false }
    func invalidateLeader(_ node: NodeID, in partition: PartitionID) {}

    @discardableResult
    func open(_ text: String, isKey: Bool = false) -> Client {
        let scope = WatchScope(prefix: Array(text.utf8), isExactKey: isKey, includesValues: true)
        let client = Client(scope, WatchCursor(cluster: 1, partitions: logs.count))
        resume(client)
        return client
    }

    func resume(_ client: Client) {
        lastID += 1
        client.id = lastID
        client.received = []
        client.busyUntil = now
        client.committed = logs.map(\.count)
        clients[lastID] = client
        hub.join(lastID, client.scope, from: client.cursor, now: now)
    }

    func close(_ client: Client) {
        hub.leave(client.id)
        clients[client.id] = nil
    }

    func write(_ text: String, bytes: Int = 1) {
        let key = try! Key(text)
        let index = Int(key.partition(of: logs.count).rawValue)
        let record = Record(
            key: key, version: Self.version(logs[index].count + 1), value: Array(repeating: 0, count: bytes))
        logs[index].append(ChosenChange(key: key, record: record))
        touch(index)
    }

    func touch(_ partition: Int) {
        for node in nodes.indices { nodes[node].record(changesIn: PartitionID(UInt16(partition))) }
    }

    func run(milliseconds: Int) { for _ in 0..<milliseconds / 20 { step() } }

    func step() {
        now += 20
        for id in clients.filter({ !$1.isStalled && $1.busyUntil ?? .max <= now }).keys.sorted() {
            clients[id]?.busyUntil = nil
            hub.markReady(id, now: now)
        }
        let arrived = inFlight.filter { $0.at <= now }.map { ($0.poll, $0.reply) }
        inFlight.removeAll { $0.at <= now }
        let work = hub.turn(arrived, now: now, routes: self)
        for (id, delivery) in work.deliveries { check(delivery!, clients[id]!) }
        for poll in work.polls {
            polls += 1
            nodes[Int(poll.node.rawValue)].add(
                PendingWatchPoll(
                    partitions: poll.partitions, prefix: poll.scope.prefix, includesValues: true, receivedAt: now,
                    deadline: now + UInt64(poll.waitMilliseconds)
                ) { [replies] reply in replies.all.locked { $0.append((poll, reply)) } })
        }
        for node in nodes.indices {
            nodes[node].respondToPolls(now: now) { partition, version, _, _, limit in
                look(node, Int(partition.rawValue), version, limit: limit)
            }
        }
        for (poll, var reply) in replies.all.locked({ exchange(&$0, with: []) }) {
            if echoes, case .changes(let changes, let reached, let lost, let unavailable)? = reply {
                reply = .changes(changes, reached: poll.partitions + reached, lost: lost, unavailable: unavailable)
            }
            let delay: UInt64 = isLossy && random.below(3) == 0 ? random.below(400) : 0
            inFlight.append((now + delay, poll, isLossy && random.below(20) == 0 ? nil : reply))
        }
    }

    private func look(_ node: Int, _ partition: Int, _ version: Version?, limit: Int) -> Changes {
        guard leaders[partition] == node else { return .notLeading }
        guard now >= silentUntil[partition] else { return .notYet }
        let log = logs[partition]
        let seen = version.map { Int($0.sequence) } ?? log.count
        guard seen <= log.count, log.count - seen <= retention else { return .lost(upTo: Self.version(log.count)) }
        let changes = log[seen...].prefix(limit)
        return .reported(Array(changes), upTo: Self.version(seen + changes.count))
    }

    /// Between two positions without a reset, a client gets exactly the matching changes of the log, in order.
    private func check(_ delivery: WatchDelivery, _ client: Client) {
        if client.busyUntil != nil { problems.append("\(client.id) got a delivery while it was busy") }
        client.busyUntil = now + (isLossy && random.below(8) == 0 ? random.below(1_500) : 0)
        client.beganWithReset = client.beganWithReset ?? delivery.finalReport.isReset
        for report in delivery.reports(targetBytes: 1_000) { check(report, client) }
    }

    private func check(_ report: WatchReport, _ client: Client) {
        client.isBehind = report.isBehind
        for index in client.scope.partitions(outOf: logs.count) where !client.isBehind && !echoes {
            if report.cursor.versions[index] ?? .zero < Self.version(client.committed[index]) {
                problems.append("\(client.id) is current without the changes from before it connected")
            }
        }
        let changes = report.changes
        delivered += changes.count
        if !changes.allSatisfy({ client.scope.matches($0.key) }) { problems.append("\(client.id) got another key") }
        client.received += changes
        for (partition, got) in Dictionary(grouping: client.received, by: { $0.key.partition(of: logs.count) }) {
            let index = Int(partition.rawValue)
            let rest = logs[index].dropFirst(client.cursor.versions[index].map { Int($0.sequence) } ?? .max)
            if !rest.lazy.filter({ client.scope.matches($0.key) }).starts(with: got) {
                problems.append("\(client.id) got a change after a gap, before the reset")
            }
        }
        defer { client.cursor = report.cursor }
        guard !report.isReset else {
            client.resets += 1
            client.received = []
            return
        }
        for index in client.scope.partitions(outOf: logs.count) {
            let (from, to) = (client.cursor.versions[index], report.cursor.versions[index])
            guard from != to else { continue }
            guard let from, let to, from < to else { return problems.append("\(client.id) jumped without a reset") }
            let isCovered = { (change: ChosenChange) in
                Int(change.key.partition(of: self.logs.count).rawValue) == index && change.record.version <= to
            }
            let expected = logs[index][Int(from.sequence)..<Int(to.sequence)].filter { client.scope.matches($0.key) }
            if client.received.filter(isCovered) != expected {
                problems.append("\(client.id): \(from) to \(to) differs")
            }
            client.received.removeAll(where: isCovered)
        }
    }

    func isCurrent(_ client: Client) -> Bool {
        !client.isBehind && client.received.isEmpty
            && client.scope.partitions(outOf: logs.count).allSatisfy {
                client.cursor.versions[$0] == Self.version(logs[$0].count)
            }
    }
}
