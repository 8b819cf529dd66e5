import KVRedisCommands

/// The names that a client sets for itself and its library.
struct ClientLabels {
    private static let maximumLength = 1_024

    var name: Bytes?
    var library: Bytes?
    var libraryVersion: Bytes?

    /// Validates and returns a label. Only printable ASCII without spaces is allowed, because CLIENT LIST separates
    /// fields by spaces and clients by lines. Returns `nil` for an empty label, which removes the previous label.
    static func validated(_ label: Bytes, _ subject: String) throws -> Bytes? {
        guard label.allSatisfy({ (0x21...0x7E).contains($0) }) else {
            throw CommandError("\(subject) cannot contain spaces, newlines or special characters.")
        }
        guard label.count <= maximumLength else {
            throw CommandError("\(subject) cannot be longer than \(maximumLength) bytes")
        }
        return label.isEmpty ? nil : label
    }
}

/// Implements the CLIENT command, which sees only the connections of this listener.
enum ClientCommand {
    static func run(_ arguments: [Bytes], _ session: Session, _ listener: Listener) throws -> Reply {
        switch (arguments[1].keyword, arguments.count) {
        case ("id", 2): return .count(session.id)
        case ("getname", 2): return .optional(session.labels.name)
        case ("setname", 3): session.labels.name = try ClientLabels.validated(arguments[2], "Client names")
        case ("setinfo", 4):
            switch arguments[2].keyword {
            case "lib-name": session.labels.library = try ClientLabels.validated(arguments[3], "lib-name")
            case "lib-ver": session.labels.libraryVersion = try ClientLabels.validated(arguments[3], "lib-ver")
            default: throw CommandError("Unrecognized option '\(arguments[2].excerpt)'")
            }
        case ("info", 2): return list(ClientFilter().select(ids: [session.id], at: listener, for: session), listener)
        case ("list", _): return try list(arguments[2...], session, listener)
        case ("kill", 3...): return try kill(arguments[2...], session, listener)
        case ("reply", 3):
            guard let mode = Session.ReplyMode(rawValue: arguments[2].keyword) else { throw CommandError.syntax }
            if mode != .skip || session.replyMode != .off { session.replyMode = mode }
        case ("unblock", 3...4): return try unblock(arguments, session, listener)
        // Nothing is ever evicted, so both settings can be accepted and ignored.
        case ("no-evict", 3), ("no-touch", 3):
            guard ["on", "off"].contains(arguments[2].keyword) else { throw CommandError.syntax }
        default: throw CommandError.unknownSubcommand(arguments)
        }
        return .ok
    }

    private static func unblock(_ arguments: [Bytes], _ session: Session, _ listener: Listener) throws -> Reply {
        let reason = arguments.count == 4 ? arguments[3].keyword : "timeout"
        guard ["timeout", "error"].contains(reason) else {
            throw CommandError("CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
        }
        let error = reason == "error" ? CommandError(code: "UNBLOCKED", "client unblocked via CLIENT UNBLOCK") : nil
        guard let target = listener.connections[Int(try arguments[2].integer())] else { return .count(0) }
        if let token = session.readOnlyTokenName, token != target.session?.readOnlyTokenName {
            throw CommandError(code: "NOPERM", "a read-only token can only unblock its own clients")
        }
        return .count(target.unblock(with: error) ? 1 : 0)
    }

    private static func kill(_ options: ArraySlice<Bytes>, _ session: Session, _ listener: Listener) throws -> Reply {
        let isAddressOnlySyntax: Bool = options.count == 1
        var filter: ClientFilter = isAddressOnlySyntax ? ClientFilter() : try ClientFilter(killing: options)
        if isAddressOnlySyntax { filter.address = options.first?.excerpt }
        let clients: [ClientFilter.Client] = filter.select(at: listener, for: session)
        for client in clients {
            if client.session === session { session.hasQuit = true } else { client.connection.close() }
        }
        guard isAddressOnlySyntax else { return .count(clients.count) }
        guard !clients.isEmpty else { throw CommandError("No such client") }
        return .ok
    }

    private static func list(_ options: ArraySlice<Bytes>, _ session: Session, _ listener: Listener) throws -> Reply {
        var (filter, ids): (ClientFilter, Set<Int>?) = (ClientFilter(), nil)
        switch (options.first?.keyword, options.count) {
        case (nil, _): break
        case ("type", 2): try filter.require(type: options[options.startIndex + 1])
        case ("id", 2...):
            let requestedIDs: [Int] = try options.dropFirst().map {
                Int(try $0.integer(or: CommandError("Invalid client ID")))
            }
            ids = Set(requestedIDs.lazy.filter { listener.connections[$0] != nil })
        default: throw CommandError.syntax
        }
        return list(filter.select(ids: ids, at: listener, for: session), listener)
    }

    /// Formats the lines of CLIENT LIST. Each line has all of Redis 7.0's fields, because clients parse them all. The
    /// fields of Redis's fixed reply buffer (`rbs`, `rbp`, `obl`) are 0, because this server has no such buffer.
    /// SwiftNIO does not expose the file descriptor, so `fd` is -1, as Redis reports for a client without a socket.
    private static func list(_ clients: [ClientFilter.Client], _ listener: Listener) -> Reply {
        let now: UInt64 = listener.now
        let lines = clients.map { connection, session -> String in
            let (labels, patterns, buffers) = (session.labels, session.subscriptions.patternCount, connection.buffers)
            let flags =
                connection.isBlocked
                ? "b" : session.subscriptions.count > 0 ? "P" : session.transaction.isOpen ? "x" : "N"
            return """
                id=\(session.id) addr=\(connection.address) laddr=\(connection.localAddress) fd=-1 \
                name=\(labels.name?.text ?? "") age=\((now - session.createdAt) / 1_000) \
                idle=\((now - max(connection.lastInputAt, session.createdAt)) / 1_000) flags=\(flags) \
                db=\(session.database) sub=\(session.subscriptions.count - patterns) psub=\(patterns) ssub=0 \
                multi=\(session.transaction.isOpen ? session.transaction.queuedCount : -1) \
                qbuf=\(buffers.input) qbuf-free=\(buffers.spareInput) argv-mem=\(buffers.commands) \
                multi-mem=\(session.transaction.bytes) rbs=0 rbp=0 obl=0 oll=\(buffers.outputPieces) \
                omem=\(buffers.output) tot-mem=\(connection.bufferBytes) events=\(buffers.output > 0 ? "rw" : "r") \
                cmd=\(session.activity.lastCommand) user=\(session.user) redir=-1 resp=\(session.protocolVersion.rawValue) \
                lib-name=\(labels.library?.text ?? "") lib-ver=\(labels.libraryVersion?.text ?? "")\n
                """
        }
        return .verbatim(format: Array("txt".utf8), Array(lines.joined().utf8))
    }
}
