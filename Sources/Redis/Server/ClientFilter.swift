import KVRedisCommands

/// Selects the connections that CLIENT LIST shows and CLIENT KILL closes. A caller with a read-only token can select
/// only the connections that use the same token.
struct ClientFilter {
    typealias Client = (connection: Connection, session: Session)

    var address: String?
    private var skipsCaller: Bool = false
    private var id: Int64?
    private var localAddress: String?
    private var user: String?
    private var type: String?

    init() {}

    /// - Parameter options: the names and values after CLIENT KILL.
    init(killing options: ArraySlice<Bytes>) throws {
        var rest: ArraySlice<Bytes> = options
        skipsCaller = true
        while let option = rest.popFirst() {
            guard let value = rest.popFirst() else { throw CommandError.syntax }
            switch option.keyword {
            case "id":
                id = value.asInteger
                guard id ?? 0 > 0 else { throw CommandError("client-id should be greater than 0") }
            case "addr": address = value.excerpt
            case "laddr": localAddress = value.excerpt
            case "user": user = value.excerpt
            case "type": try require(type: value)
            case "skipme" where ["yes", "no"].contains(value.keyword): skipsCaller = value.keyword == "yes"
            default: throw CommandError.syntax
            }
        }
    }

    mutating func require(type name: Bytes) throws {
        guard ["normal", "pubsub", "master", "replica", "slave"].contains(name.keyword) else {
            throw CommandError("Unknown client type '\(name.excerpt)'")
        }
        type = name.keyword
    }

    /// The matching clients, sorted by ID.
    func select(ids: Set<Int>? = nil, at listener: Listener, for caller: Session) -> [Client] {
        (ids?.sorted() ?? listener.connections.keys.sorted()).compactMap { id in
            guard let connection = listener.connections[id], let session = connection.session else { return nil }
            return matches(session, connection, caller) ? (connection, session) : nil
        }
    }

    private func matches(_ session: Session, _ connection: Connection, _ caller: Session) -> Bool {
        if let token = caller.readOnlyTokenName, token != session.readOnlyTokenName { return false }
        if skipsCaller, session === caller { return false }
        if let id, id != session.id { return false }
        if let address, address != connection.address { return false }
        if let localAddress, localAddress != connection.localAddress { return false }
        if let user, user != session.user { return false }
        return type == nil || type == (session.subscriptions.count > 0 ? "pubsub" : "normal")
    }
}
