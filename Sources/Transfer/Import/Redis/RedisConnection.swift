#if Redis
import KVConfiguration
import KVRedisCommands
import NIOCore
import NIOPosix
package import NIOSSL

typealias RedisCommand = [Bytes]

extension RedisCommand {
    init(_ name: String, _ arguments: Bytes...) { self = [Bytes(name)] + arguments }
}

extension Bytes {
    init(_ text: String) { self.init(text.utf8) }
    init(decimal number: some BinaryInteger) { self.init(String(number)) }
}

/// A connection to a Redis server. The commands of concurrent tasks are pipelined.
package struct RedisConnection: Sendable {
    /// Thrown when a write may or may not take effect.
    struct OutcomeUnknown: Error {}

    /// Thrown for an error reply, or for a reply of the wrong form.
    struct Rejection: Error {
        let message: String
    }

    private static let retryTimeout = Duration.seconds(30)
    private static let notAppliedErrorCodes: [String?] = ["LOADING", "ABORTED"]

    let url: RedisURL
    private let channel: any Channel
    private let pipeline: NIOLoopBound<RedisPipeline>

    /// Connects and authenticates.
    /// - Parameter tls: used if the URL specifies TLS.
    package static func open(_ url: RedisURL, tls: TLSConfiguration) async throws -> RedisConnection {
        let connection: RedisConnection
        do {
            let context = url.usesTLS ? try NIOSSLContext(configuration: tls) : nil
            // Pass no server name for an IP address. The certificate is then checked against the socket's address.
            let serverName = (try? SocketAddress(ipAddress: url.address.host, port: 0)) == nil ? url.address.host : nil
            // Keep a reference to the `RedisPipeline` handler when it is created. It cannot be looked up later, because
            // a failed TLS handshake removes it from the channel.
            connection = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .connect(host: url.address.host, port: url.address.port) { channel in
                    channel.eventLoop.makeCompletedFuture {
                        let (handlers, pipeline) = (channel.pipeline.syncOperations, RedisPipeline())
                        if let context {
                            try handlers.addHandler(NIOSSLClientHandler(context: context, serverHostname: serverName))
                        }
                        try handlers.addHandler(pipeline)
                        return RedisConnection(
                            url: url, channel: channel, pipeline: NIOLoopBound(pipeline, eventLoop: channel.eventLoop))
                    }
                }
        } catch {
            throw TransferError(.error, "cannot connect to \(url): \(error)")
        }
        try await connection.authenticate()
        return connection
    }

    package func close() { channel.close(promise: nil) }

    func call(_ command: RedisCommand, replyBudget: Int = 1 << 20) async throws -> Reply {
        try await call([command], replyBudget: replyBudget)[0]
    }

    /// Runs the commands atomically and returns their replies.
    func transaction(_ commands: [RedisCommand]) async throws -> [Reply] {
        let replies = try await call([RedisCommand("MULTI")] + commands + [RedisCommand("EXEC")])
        // Throw the first error, because an error from queueing a command explains more than the EXECABORT that follows
        // it.
        for reply in replies { try reply.requireSuccess() }
        let results = try replies[replies.count - 1].items()
        guard results.count == commands.count else { throw Reply.unexpectedReplyError }
        return results
    }

    /// Sends the commands and returns a reply for each. If any reply is a `LOADING` or `ABORTED` error, which means
    /// that the command was not applied, all the commands are sent again. They must therefore be one write, one
    /// transaction or only reads.
    /// - Parameter replyBudget: the size limit of a reply, in bytes. A larger reply becomes
    ///   `RedisReplyParser.oversizedReply`.
    func call(_ commands: [RedisCommand], replyBudget: Int = 1 << 20) async throws -> [Reply] {
        let deadline = ContinuousClock.now + Self.retryTimeout
        while true {
            let replies = try await send(commands, replyBudget: replyBudget)
            if replies.contains(where: { $0.errorCode == "UNCERTAIN" }) { throw OutcomeUnknown() }
            for case .error(let text) in replies {
                let code = Reply.error(text).errorCode
                if code == "OOM" || code == "NOAUTH"
                    || Self.notAppliedErrorCodes.contains(code) && ContinuousClock.now >= deadline
                {
                    throw TransferError(.error, "\(url) replied: \(text.text)")
                }
            }
            guard replies.contains(where: { Self.notAppliedErrorCodes.contains($0.errorCode) }) else { return replies }
            try await Task.sleep(for: .milliseconds(200))
        }
    }

    private func send(_ commands: [RedisCommand], replyBudget: Int) async throws -> [Reply] {
        try Task.checkCancellation()
        var bytes = Bytes()
        for command in commands { Reply.array(command.map(Reply.bulk)).write(to: &bytes, as: .resp2) }
        let request = RedisPipeline.Request(
            commands: ByteBuffer(bytes: bytes), commandCount: commands.count, budget: replyBudget,
            promise: channel.eventLoop.makePromise())
        channel.eventLoop.execute { [pipeline] in pipeline.value.send(request) }
        do { return try await request.promise.futureResult.get() } catch {
            throw TransferError(.error, "the connection to \(url) failed: \(error)")
        }
    }

    private func authenticate() async throws {
        // Send PING first, so that the password goes only to a Redis server.
        let pingReply: Reply
        do { pingReply = try await send([RedisCommand("PING")], replyBudget: 1 << 20)[0] } catch let failure
            as TransferError
        {
            throw TransferError(
                .error, "\(failure.message); check the port, and use rediss:// with TLS and redis:// without it")
        }
        guard let password = url.password else {
            guard pingReply.errorCode == "NOAUTH" else { return }
            throw TransferError(.error, "\(url) requires a password or token; see `kv import --help`")
        }
        let authCommand = ["AUTH", url.user, password].compactMap { $0.map { Bytes($0) } }
        guard let code = try await send([authCommand], replyBudget: 1 << 20)[0].errorCode else { return }
        // Do not print the server's error, because it may quote the password.
        let cause = code == "WRONGPASS" ? "the user name, password or token is wrong" : "it may not use passwords"
        throw TransferError(.error, "cannot authenticate at \(url): \(cause)")
    }
}

extension Reply {
    static let unexpectedReplyError = RedisConnection.Rejection(message: "the server sent an unexpected reply")

    var errorCode: String? {
        guard case .error(let text) = self else { return nil }
        return Bytes(text.prefix { $0 != 0x20 }).text
    }

    func requireSuccess() throws {
        if case .error(let text) = self { throw RedisConnection.Rejection(message: text.text) }
    }

    func integer() throws -> Int64 {
        try requireSuccess()
        guard case .integer(let number) = self else { throw Self.unexpectedReplyError }
        return number
    }

    func bytes() throws -> Bytes {
        try requireSuccess()
        switch self {
        case .bulk(let bytes), .status(let bytes): return bytes
        default: throw Self.unexpectedReplyError
        }
    }

    func items() throws -> [Reply] {
        try requireSuccess()
        guard case .array(let items) = self else { throw Self.unexpectedReplyError }
        return items
    }

    func pair() throws -> (Reply, Reply) {
        let items = try items()
        guard items.count == 2 else { throw Self.unexpectedReplyError }
        return (items[0], items[1])
    }
}
#endif
