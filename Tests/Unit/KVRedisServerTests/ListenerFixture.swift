import Foundation
import KVNode
import KVOperations
import KVProtocols
import KVSecurity
import Logging
import NIOCore
import NIOEmbedded
import Synchronization

@testable import KVRedisExecutor
@testable import KVRedisServer

/// Listeners of one node with the tokens `reader`, `other` and `writer`, on an embedded loop.
final class ListenerFixture {
    /// Holds each call until the test completes it.
    final class Gateway: ApplicationGateway {
        let clusterTime: UInt64 = 1_700_000_000_000

        struct Call {
            let message: [UInt8]
            let onLeaderLoss: @Sendable () -> Void
            let completion: @Sendable (ApplicationReply) -> Void

            var isPoll: Bool { if case .poll? = try? ListenerMessage(decoding: message).body { true } else { false } }

            var requests: [Request] {
                if case .batch(let batch)? = try? ListenerMessage(decoding: message).body { batch.requests } else { [] }
            }

            func respond(_ reply: String) {
                var bytes: [UInt8] = []
                for _ in requests { Response.reply(Array(reply.utf8)).write(to: &bytes) }
                completion(.response(bytes))
            }
        }

        let isCutOff = Atomic(false)
        private let calls = Mutex<[Call]>([])

        func take(polls: Bool) -> [Call] {
            calls.withLock { calls in
                defer { calls.removeAll { $0.isPoll == polls } }
                return calls.filter { $0.isPoll == polls }
            }
        }

        func call(
            at key: Key, _ request: [UInt8], timeoutMilliseconds: UInt64, onLeaderLoss: @escaping @Sendable () -> Void,
            completion: @escaping @Sendable (ApplicationReply) -> Void
        ) {
            calls.withLock { $0.append(Call(message: request, onLeaderLoss: onLeaderLoss, completion: completion)) }
        }

        func recordTraffic(_ traffic: Traffic) {}
        func recordFailure(at key: Key, isWrite: Bool, afterMilliseconds duration: UInt64) {}
        func replication(at key: Key) async -> (replicas: Int, writeQuorum: Int)? { nil }
        func checkIfCutOff(fromReplicasOf key: Key, completion: @escaping @Sendable (Bool) -> Void) {
            completion(isCutOff.load(ordering: .relaxed))
        }
    }

    let node = Gateway()
    let metrics: ListenerMetrics
    private let loop = EmbeddedEventLoop()
    private let directory = SecurityDirectory(path: NSTemporaryDirectory() + "kv-listener-\(UUID())")
    private var listeners: [Listener] = []
    private var channels: [EmbeddedChannel] = []
    private var tokens: [String: String] = [:]

    init(maximumConnections: Int = 100, bufferBytes: Int = 1 << 20) throws {
        metrics = ListenerMetrics(maximumConnections: maximumConnections)
        try directory.create()
        var file = TokenFile()
        for (name, rights) in [("reader", Grant.Rights.read), ("other", .read), ("writer", .write)] {
            let token = AccessToken(name: name)
            tokens[name] = token.text
            file.set(.init(token, name: name, rights: rights, prefix: nil))
        }
        try file.write(to: directory.tokens)
        let access = try AccessControl(path: directory.tokens)
        for port in [1, 2] {
            let settings = ListenerSettings(
                host: "host", port: port, address: "host:\(port)", database: "jobs", timeoutMilliseconds: 1_500,
                maximumValueBytes: 1 << 20, maximumConnections: maximumConnections, maximumBufferBytes: bufferBytes)
            let listener = try Listener(
                settings, node: node, access: access, metrics: metrics, loop: loop,
                logger: Logger(label: "listener") { _ in SwiftLogNoOpLogHandler() }
            ) { [loop] in loop.now.uptimeNanoseconds }
            listener.start()
            listeners.append(listener)
        }
    }

    /// Timers that are left on an embedded loop would trap.
    func end() {
        for channel in channels { channel.close(promise: nil) }
        for listener in listeners { _ = listener.stop() }
        run(for: 6_000)
        try? FileManager.default.removeItem(atPath: directory.path)
    }

    func run(for milliseconds: Int64) { loop.advanceTime(by: .milliseconds(milliseconds)) }

    func connect(as token: String? = nil, to listener: Int = 0) throws -> EmbeddedChannel {
        let channel = EmbeddedChannel(handler: Connection(listeners[listener]), loop: loop)
        channels.append(channel)
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        if let token, channel.isActive { try authenticate(channel, as: token) }
        return channel
    }

    @discardableResult
    func authenticate(_ channel: EmbeddedChannel, as token: String) throws -> String {
        try send("AUTH \(tokens[token]!)\r\n", to: channel)
    }

    /// Returns the output so far.
    @discardableResult
    func send(_ text: String, to channel: EmbeddedChannel) throws -> String {
        if !text.isEmpty { try channel.writeInbound(ByteBuffer(string: text)) }
        loop.run()
        var output = ""
        while let buffer = try channel.readOutbound(as: ByteBuffer.self) { output += String(buffer: buffer) }
        return output
    }
}
