import KVLimits
import KVProtocols
import KVRedisCommands
import KVRedisExecutor
import KVSecurity

/// The state of one Redis connection that its commands change, such as the selected database and the open transaction.
/// The session turns each command into an `Action` as soon as the command is parsed, so its state can be ahead of the
/// replies.
final class Session {
    /// The mode that CLIENT REPLY sets.
    enum ReplyMode: String {
        case on, off, skip
    }

    let id: Int
    let createdAt: UInt64
    let address: String
    private(set) var database = 0
    private(set) var protocolVersion = ProtocolVersion.resp2
    /// Whether the connection closes after the replies to the commands so far.
    var hasQuit = false
    private(set) var transaction = TransactionState()
    private(set) var subscriptions: SubscriptionState
    private(set) var activity = SessionActivity()
    var labels = ClientLabels()
    var replyMode = ReplyMode.on

    private let listener: Listener
    private var credentials: Credentials

    init(id: Int, listener: Listener, connection: Connection) {
        self.id = id
        self.listener = listener
        createdAt = listener.now
        address = connection.address
        credentials = Credentials(
            access: listener.access, databasePrefix: listener.layout.prefix,
            readOnlyConnectionLimit: listener.metrics.readOnlyConnectionLimit)
        subscriptions = SubscriptionState(databaseClient: listener.databaseClient, subscriber: connection)
    }

    var isAuthenticated: Bool { credentials.grant != nil }
    /// Whether the connection has ever authenticated, or does not need to. Unlike `isAuthenticated`, it stays `true`
    /// after RESET.
    var hasAuthenticated: Bool { credentials.hasAuthenticated }
    var isRevoked: Bool { credentials.isRevoked }
    var user: String { credentials.user }
    var readOnlyTokenName: String? { credentials.readOnlyTokenName }
    var identity: ClientIdentity { ClientIdentity(token: user, connection: id) }
    var bufferBytes: Int { transaction.bytes + subscriptions.bytes }

    func end() {
        // Release the transaction's memory now, because a write in progress keeps the session alive.
        transaction = TransactionState()
        subscriptions.removeAll()
        credentials.releasePermit()
    }

    /// Whether the command is a (P)SUBSCRIBE that would be rejected now, because too many subscription changes have not
    /// reached the leader yet. The connection delays such a command, because clients do not retry after that error.
    func mustDelaySubscription(_ arguments: [Bytes]) -> Bool {
        // Checking the length first avoids the string comparison for most commands.
        guard 9...10 ~= arguments[0].count, ["subscribe", "psubscribe"].contains(arguments[0].keyword) else {
            return false
        }
        return isAuthenticated && subscriptions.isBacklogged(readOnlyTokenName: readOnlyTokenName)
    }

    func handle(_ arguments: [Bytes]) -> Action {
        let isSkipped = replyMode == .skip
        if isSkipped { replyMode = .on }
        let action = dispatch(arguments)
        guard isSkipped || replyMode != .on else { return action }
        switch action {
        case .request(var request):
            request.suppressesReply = true
            return .request(request)
        // Subscription confirmations are push messages, which CLIENT REPLY does not turn off.
        case .subscriptionAnnouncement: return action
        case .reply, .deferred: return .reply([])
        }
    }

    private func dispatch(_ arguments: [Bytes]) -> Action {
        let call: Request.Call
        do {
            call = try resolveAndAuthorize(arguments)
        } catch {
            return reject(arguments, error)
        }
        activity.record(call)
        if call.command.handler != nil {
            listener.metrics.sampler.record(sample(of: call))
            listener.metrics.sampler.interactiveLoad.record()
        }
        do {
            if transaction.isOpen, let action = try handleInTransaction(call) { return action }
            return try run(call)
        } catch {
            return reply(Self.reply(for: error))
        }
    }

    /// A command counts as one operation, on one of its keys or else on the whole database.
    private func sample(of call: Request.Call) -> RequestSampler.Sample {
        let key: Key? = call.command.keys(in: call.arguments).randomElement().map {
            // Shortened first, because a long key would be hashed.
            KeyLayout.storedKey(Array($0.prefix(400)), in: listener.layout.spacePrefix(UInt64(database))).key
        }
        return RequestSampler.Sample(
            listener.layout.prefix, key.map { .redis(key: $0.bytes) } ?? .prefix,
            isWrite: call.command.mayWrite, token: credentials.grant?.name ?? "", address: address)
    }

    /// Applies the leader's response to the session's state, and returns the encoded reply for the client.
    func complete(_ request: Request, with response: Response) -> Bytes {
        if case .watch(let keys) = request.body {
            if case .versions(let versions) = response {
                transaction.watch(keys, versions, in: request.database)
                return Reply.ok.encoded(as: request.protocolVersion)
            }
            transaction.failWatch()
        }
        switch response {
        case .reply(let reply):
            return reply
        case .selected(let reply, let selected):
            database = selected
            return reply
        case .flushed(_, let response):
            return complete(request, with: response)
        case .versions, .partial, .blocked:
            return Reply.failure("ERR the leader sent an unexpected response").encoded(as: request.protocolVersion)
        }
    }

    // MARK: Dispatch

    private func resolveAndAuthorize(_ arguments: [Bytes]) throws(CommandError) -> Request.Call {
        let call = try Request.Call(arguments)
        let name = call.command.name
        guard let grant = credentials.grant else {
            guard ["auth", "hello", "quit", "reset"].contains(name) else {
                throw CommandError(code: "NOAUTH", "Authentication required.")
            }
            return call
        }
        guard grant.rights >= .write || !call.command.flags.contains(.write) else { throw .noPermission(name) }
        guard
            protocolVersion == .resp3 || subscriptions.count == 0 || name.hasSuffix("subscribe")
                || ["ping", "quit", "reset"].contains(name)
        else {
            throw CommandError(
                "Can't execute '\(name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
            )
        }
        return call
    }

    private func reject(_ arguments: [Bytes], _ error: CommandError) -> Action {
        let name = arguments[0].keyword
        // "POST" and "Host:" begin lines of an HTTP request. Close the connection, because a web page can make a
        // browser post commands to this port.
        if name == "post" || name == "host:" { hasQuit = true }
        guard transaction.isOpen else { return reply(error.reply) }
        guard name == "exec" else {
            transaction.fail()
            return reply(error.reply)
        }
        transaction = TransactionState()
        let cause = error.message.hasPrefix("ERR ") ? String(error.message.dropFirst(4)) : error.message
        return reply(.failure("EXECABORT Transaction discarded because of: \(cause)"))
    }

    /// Handles a command after MULTI. Returns `nil` for QUIT and RESET, which run as usual.
    private func handleInTransaction(_ call: Request.Call) throws -> Action? {
        switch call.command.name {
        case "exec":
            let body = try exchange(&transaction, with: TransactionState()).makeRequestBody { call in
                do {
                    if call.command.name == "config" { return try ConfigCommand.step(call.arguments, self, listener) }
                    guard call.command.name.hasSuffix("unsubscribe") else {
                        return .responded(try runLocally(call).encoded(as: protocolVersion))
                    }
                    let removal: SubscriptionAnnouncement = try subscriptions.applyCommand(
                        call.arguments, version: protocolVersion, readOnlyTokenName: readOnlyTokenName)
                    defer { removal.detach(with: listener.databaseClient) }
                    return .responded(removal.confirmations)
                } catch { return .responded(Self.reply(for: error).encoded(as: protocolVersion)) }
            }
            return body.map(request) ?? reply(.nullArray)
        case "discard":
            transaction = TransactionState()
            return reply(.ok)
        case "multi": throw CommandError("MULTI calls can not be nested")
        case "watch": throw CommandError("WATCH inside MULTI is not allowed")
        case "quit", "reset": return nil
        case "auth", "hello", "subscribe", "psubscribe", "wait", "waitaof":
            transaction.fail()
            throw CommandError("Command not allowed inside a transaction")
        default:
            try transaction.queue(call)
            return reply(.simple("QUEUED"))
        }
    }

    private func run(_ call: Request.Call) throws -> Action {
        // Fast path for commands with keys, which are always data commands and are most of the traffic.
        if call.command.keys != .none, call.command.handler != nil { return request(.call(call)) }
        let (name, arguments) = (call.command.name, call.arguments)
        switch name {
        case "exec", "discard": throw CommandError("\(name.uppercased()) without MULTI")
        case "multi": transaction.open()
        case "watch": return request(.watch(try transaction.validateNewWatchKeys(arguments[1...], in: database)))
        case "unwatch": transaction = TransactionState()
        case "select": database = try arguments[1].databaseNumber()
        case "auth": try credentials.authenticate(arguments[1...], from: address)
        case "hello": return reply(try hello(arguments))
        case "quit": hasQuit = true
        case "reset": return reset()
        case "info": return InfoCommand(arguments, self, listener).action(version: protocolVersion)
        case "config":
            switch try ConfigCommand.step(arguments, self, listener) {
            case .responded(let reply): return .reply(reply)
            case .call(let call): return request(.call(call))
            }
        case "echo": return reply(.bulk(arguments[1]))
        case "ping": return reply(try ping(arguments))
        case "subscribe", "psubscribe", "unsubscribe", "punsubscribe":
            return .subscriptionAnnouncement(
                try subscriptions.applyCommand(
                    arguments, version: protocolVersion, readOnlyTokenName: readOnlyTokenName))
        case "wait", "waitaof": return try ServerCommands.wait(arguments, listener, version: protocolVersion)
        default: return call.command.handler == nil ? reply(try runLocally(call)) : request(.call(call))
        }
        return reply(.ok)
    }

    /// Runs a command that the listener handles itself and that is also allowed in a transaction.
    private func runLocally(_ call: Request.Call) throws -> Reply {
        switch call.command.name {
        case "client": try ClientCommand.run(call.arguments, self, listener)
        case "command": try CommandInfo.run(call.arguments)
        case "info": InfoCommand(call.arguments, self, listener).replyWithCachedCounts()
        case "role": ServerCommands.role(listener)
        case "sentinel": try SentinelCommand.run(call.arguments, listener)
        case "slowlog": try listener.slowLog.run(call.arguments, readOnlyTokenName: readOnlyTokenName)
        case "unwatch": .ok
        default: throw CommandError("Command not allowed inside a transaction")
        }
    }

    private func reply(_ reply: Reply) -> Action { .reply(reply.encoded(as: protocolVersion)) }

    private func request(_ body: Request.Body) -> Action {
        let isPermitted = credentials.grant.map { $0.rights >= .write } ?? false
        return .request(
            Request(body, database: database, protocolVersion: protocolVersion, isWritePermitted: isPermitted))
    }

    static func reply(for error: any Error) -> Reply { (error as? CommandError ?? CommandError("\(error)")).reply }

    // MARK: Connection commands

    private func ping(_ arguments: [Bytes]) throws -> Reply {
        guard arguments.count <= 2 else { throw CommandError.arity("ping") }
        try ServerCommands.requireQuorum(listener)
        let text = arguments.count == 2 ? arguments[1] : nil
        if protocolVersion == .resp2, subscriptions.count > 0 { return .array([.text("pong"), .bulk(text ?? [])]) }
        return text.map(Reply.bulk) ?? .simple("PONG")
    }

    private func reset() -> Action {
        subscriptions.removeAll()
        (database, protocolVersion, transaction, labels.name, replyMode) = (0, .resp2, TransactionState(), nil, .on)
        credentials.logOut()
        return reply(.simple("RESET"))
    }

    private func hello(_ arguments: [Bytes]) throws -> Reply {
        var (rest, requestedVersion, name) = (arguments.dropFirst(), protocolVersion, labels.name)
        if let first = rest.popFirst() {
            let number = try first.integer(or: CommandError("Protocol version is not an integer or out of range"))
            guard let supportedVersion = UInt8(exactly: number).flatMap(ProtocolVersion.init) else {
                throw CommandError(code: "NOPROTO", "unsupported protocol version")
            }
            requestedVersion = supportedVersion
        }
        while let option = rest.popFirst() {
            switch option.keyword {
            case "auth" where rest.count >= 2:
                try credentials.authenticate(rest.prefix(2), from: address)
                rest.removeFirst(2)
            case "setname" where !rest.isEmpty: name = try ClientLabels.validated(rest.removeFirst(), "Client names")
            default: throw CommandError("Syntax error in HELLO option '\(option.excerpt)'")
            }
        }
        guard isAuthenticated else {
            throw CommandError(
                code: "NOAUTH", "HELLO needs a token here; send HELLO 3 AUTH default TOKEN, or AUTH first")
        }
        (protocolVersion, labels.name) = (requestedVersion, name)
        return .map([
            .text("server"), .text("redis"), .text("version"), .text(ServerCommands.redisVersion),
            .text("proto"), .count(Int(protocolVersion.rawValue)), .text("id"), .count(id), .text("mode"),
            .text("standalone"),
            .text("role"), .text(listener.isCutOffFromQuorum ? "replica" : "master"), .text("modules"), .array([]),
        ])
    }
}
