import KVRedisCommands

/// The names that a client gives itself.
struct ClientLabels {
    private static let maximumLength = 1_024

    var name: Bytes?
    var library: Bytes?
    var libraryVersion: Bytes?

    /// CLIENT LIST separates fields by spaces and clients by lines. An empty label removes the previous one.
    static func checked(_ label: Bytes, _ subject: String) throws -> Bytes? {
        guard label.allSatisfy({ (0x21...0x7E).contains($0) }) else {
            throw CommandError("\(subject) cannot contain spaces, newlines or special characters.")
        }
        guard label.count <= maximumLength else {
            throw CommandError("\(subject) cannot be longer than \(maximumLength) bytes")
        }
        return label.isEmpty ? nil : label
    }
}

/// CLIENT, which sees the connections of this listener only.
enum ClientCommand {
    static func run(_ arguments: [Bytes], _ session: Session, _ listener: Listener) throws -> Reply {
        switch (arguments[1].keyword, arguments.count) {
        case ("id", 2): return .count(session.id)
        case ("getname", 2): return .optional(session.labels.name)
        case ("setname", 3): session.labels.name = try ClientLabels.checked(arguments[2], "Client names")
        case ("setinfo", 4):
            switch arguments[2].keyword {
            case "lib-name": session.labels.library = try ClientLabels.checked(arguments[3], "lib-name")
            case "lib-ver": session.labels.libraryVersion = try ClientLabels.checked(arguments[3], "lib-ver")
            default: throw CommandError("Unrecognized option '\(arguments[2].excerpt)'")
            }
        case ("info", 2): return list([session.id], listener)
        case ("list", 2): return list(listener.connections.keys.sorted(), listener)
        case ("list", 4...) where arguments[2].keyword == "id":
            let ids = try arguments[3...].map { Int(try $0.integer(or: CommandError("Invalid client ID"))) }
            return list(Set(ids).sorted(), listener)
        case ("reply", 3):
            guard let mode = Session.ReplyMode(rawValue: arguments[2].keyword) else { throw CommandError.syntax }
            if mode != .skip || session.replyMode != .off { session.replyMode = mode }
        case ("unblock", 3...4): return try unblock(arguments, session, listener)
        // Nothing is evicted, so both settings hold.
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
        if let token = session.readOnlyToken, token != target.session?.readOnlyToken {
            throw CommandError(code: "NOPERM", "a read-only token can only unblock its own clients")
        }
        return .count(target.unblock(with: error) ? 1 : 0)
    }

    private static func list(_ ids: [Int], _ listener: Listener) -> Reply {
        let lines = ids.compactMap { id -> String? in
            guard let connection = listener.connections[id], let session = connection.session else { return nil }
            let (labels, patterns) = (session.labels, session.topics.patternCount)
            let flags =
                connection.isBlocked ? "b" : session.topics.count > 0 ? "P" : session.transaction.isOpen ? "x" : "N"
            return """
                id=\(id) addr=\(connection.address) laddr=\(listener.settings.address) name=\(labels.name?.text ?? "") \
                age=\((listener.now - session.createdAt) / 1_000) flags=\(flags) db=\(session.database) \
                sub=\(session.topics.count - patterns) psub=\(patterns) \
                multi=\(session.transaction.isOpen ? session.transaction.queuedCount : -1) \
                tot-mem=\(connection.bufferBytes) user=\(session.user) resp=\(session.version.rawValue) \
                lib-name=\(labels.library?.text ?? "") lib-ver=\(labels.libraryVersion?.text ?? "")\n
                """
        }
        return .verbatim(format: Array("txt".utf8), Array(lines.joined().utf8))
    }
}
