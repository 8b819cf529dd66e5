import KVRedisCommands
import KVRedisExecutor

@testable import KVSimulator

/// A subscriber receives a message at most once, and its subscription survives changes of the leader.
final class PublishWorkload: RedisWorkload {
    private final class Inbox: Subscriber {
        let listener: RedisListener
        var messages: [String] = []
        var isDisconnected = false

        init(_ listener: RedisListener) { self.listener = listener }

        func receive(_ message: Bytes, channel: Bytes, pattern: Bytes?) {
            messages.append(String(decoding: message, as: UTF8.self))
        }

        func disconnectAfterLostEvents() { isDisconnected = true }
    }

    private static let topic = Topic(Array("news".utf8), isPattern: false)

    private unowned let clients: RedisClients
    private var inboxes: [Inbox] = []
    private var published: [String: RedisCall] = [:]

    init(_ clients: RedisClients) { self.clients = clients }

    func step(at listener: RedisListener) {
        if !inboxes.contains(where: { $0.listener === listener }) {
            let inbox = Inbox(listener)
            inboxes.append(inbox)
            // A client that leaves first makes the order of the reports matter.
            listener.client.announce([Self.topic])
            listener.process.after(clients.time.duration(1, 20)) {
                listener.client.subscriptions.add(inbox, to: Self.topic)
                listener.client.announce([Self.topic])
            }
        }
        _ = publish(at: listener)
    }

    private func publish(at listener: RedisListener) -> String {
        let message = clients.token()
        published[message] = clients.send("PUBLISH news \(message)", at: listener)
        return message
    }

    func check() {
        var deaf = inboxes.filter(\.listener.process.isAlive)
        for _ in 0..<10 where !deaf.isEmpty {
            let message = publish(at: clients.time.random.pick(clients.listeners))
            clients.time.run(for: 1_000_000) { deaf.allSatisfy { $0.messages.contains(message) } }
            deaf.removeAll { $0.messages.contains(message) }
        }
        for inbox in deaf { clients.fail(.liveness, "the subscriber on \(inbox.listener.process.name) gets nothing") }
        for inbox in inboxes {
            clients.time.count(.redisMessages, inbox.messages.count)
            if inbox.isDisconnected { clients.fail(.outcomes, "a subscriber without keyspace events was disconnected") }
            if Set(inbox.messages).count < inbox.messages.count {
                clients.fail(.outcomes, "a message was delivered twice: \(inbox.messages)")
            }
            for message in inbox.messages where published[message]?.isRejected != false {
                clients.fail(.outcomes, "\(message) was delivered, but was rejected or never published")
            }
        }
    }
}
