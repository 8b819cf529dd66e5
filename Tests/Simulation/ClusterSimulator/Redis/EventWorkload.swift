import KVRedisCommands
import KVRedisExecutor

@testable import KVNode
@testable import KVSimulator

/// A subscriber gets the keyspace event of every write and expiry once and in order, until it is disconnected. Each key
/// is written once, so an event names its command.
final class EventWorkload: RedisWorkload {
    private final class Inbox: Subscriber {
        let listener: RedisListener
        /// When the client got the confirmation of its subscription.
        var confirmedAt = UInt64.max
        private(set) var events: [String] = []
        /// Whether it was disconnected after its first event, while its node was serving. Until then, the
        /// confirmation may have come from a leader that its listener has yet to poll.
        private(set) var wasCutOff = false
        private var isDisconnected = false

        init(_ listener: RedisListener) { self.listener = listener }

        var isConnected: Bool { !isDisconnected && listener.process.isAlive }

        func receive(_ message: Bytes, channel: Bytes, pattern: Bytes?) {
            let name = channel.dropFirst(EventWorkload.topic.name.count - 1)
            events.append(String(decoding: name + [32] + message, as: UTF8.self))
        }

        func disconnectAfterLostEvents() {
            (isDisconnected, wasCutOff) = (true, !events.isEmpty && !listener.process.core.shutdown.hasBegun)
            listener.trace("a subscriber is disconnected\(wasCutOff ? " after its first event" : "")")
            listener.client.subscriptions.remove(self, from: EventWorkload.topic)
            listener.client.announce([EventWorkload.topic])
        }
    }

    private struct Write {
        let key: String
        let expires: Bool
        let call: RedisCall

        var events: [String] { (expires ? ["set", "expired"] : ["set"]).map { "\($0) \(key)" } }
    }

    /// Counts the subscribers that a planned transfer has disconnected. That is safe, but must be rare.
    static let cutOff = "redisCutOffSubscribers"
    private static let database = 2
    private static let topic = Topic(Array("__keyevent@2__:*".utf8), isPattern: true)

    private unowned let clients: RedisClients
    private let time: Timeline
    private var settings: [RedisCall] = []
    private var inboxes: [Inbox] = []
    private var writes: [Write] = []

    init(_ clients: RedisClients) {
        self.clients = clients
        time = clients.time
    }

    func step(at listener: RedisListener) {
        guard settings.contains(where: { $0.reply != nil }) else {
            return settings.append(clients.send("config|set E$x", at: listener))
        }
        if !inboxes.contains(where: { $0.listener === listener && $0.isConnected }) { subscribe(at: listener) }
        let (key, expires) = (clients.token(), time.random.chance(0.4))
        let text = "SET \(key) 1" + (expires ? " PX \(time.duration(30, 300) / 1_000)" : "")
        writes.append(
            Write(key: key, expires: expires, call: clients.send(text, at: listener, database: Self.database)))
    }

    private func subscribe(at listener: RedisListener) {
        let inbox = Inbox(listener)
        inboxes.append(inbox)
        // A client that leaves first makes the order of the reports matter.
        listener.client.announce([Self.topic])
        listener.client.subscriptions.add(inbox, to: Self.topic)
        listener.client.announce([Self.topic]) { [time] in inbox.confirmedAt = time.now }
    }

    func check() {
        guard !writes.isEmpty else { return }
        // After a failover, only a read deletes an expired key promptly.
        time.run(for: 1_000_000)
        for write in writes where write.expires { _ = clients.query("EXISTS \(write.key)", database: Self.database) }
        let stored = Set(clients.query("KEYS *", database: Self.database))
        let applied = writes.filter { $0.call.reply != nil || stored.contains($0.key) }
        let missing = { (inbox: Inbox) -> [String] in
            guard inbox.isConnected else { return [] }
            return applied.filter { $0.call.invoked > inbox.confirmedAt }.flatMap(\.events)
                .filter { !inbox.events.contains($0) }
        }
        time.run(for: 10_000_000) { [inboxes] in inboxes.allSatisfy { missing($0).isEmpty } }
        for inbox in inboxes {
            if let event = missing(inbox).first { fail(inbox, "is still connected, but never got '\(event)'") }
            if clients.hasOnlyPlannedFaults, inbox.wasCutOff { time.count(Self.cutOff) }
            if clients.hasOnlyPlannedFaults, inbox.isConnected { time.count(.redisKeptSubscribers) }
            checkOrder(of: inbox)
            time.count(.redisEvents, inbox.events.count)
            if !inbox.isConnected, inbox.listener.process.isAlive { time.count(.redisDisconnectedSubscribers) }
        }
    }

    /// A later disconnection does not excuse a gap.
    private func checkOrder(of inbox: Inbox) {
        let possible = Set(writes.filter { !$0.call.isRejected }.flatMap(\.events))
        if Set(inbox.events).count < inbox.events.count || !possible.isSuperset(of: inbox.events) {
            fail(inbox, "got an event twice, or without its cause: \(inbox.events)")
        }
        let expected = writes.filter { $0.call.invoked > inbox.confirmedAt }
        for write in writes {
            guard let position = inbox.events.firstIndex(of: write.events[0]) else { continue }
            let before = Set(inbox.events[..<position])
            if before.contains("expired \(write.key)") { fail(inbox, "saw \(write.key) expire before it was set") }
            if let missed = expected.first(where: { $0.call.precedes(write.call) && !before.contains($0.events[0]) }) {
                fail(inbox, "got the event of \(write.call) without that of \(missed.call)")
            }
        }
    }

    private func fail(_ inbox: Inbox, _ text: String) {
        clients.fail(.outcomes, "the subscriber on \(inbox.listener.process.name) \(text)")
    }
}
