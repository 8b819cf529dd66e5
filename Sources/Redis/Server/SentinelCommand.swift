import KVRedisCommands
import KVRedisExecutor

/// Implements the SENTINEL queries with which clients find a live listener. The master's name is the database name.
enum SentinelCommand {
    static func run(_ arguments: [Bytes], _ listener: Listener) throws -> Reply {
        let (ownAddress, name) = (listener.settings.address, listener.settings.database)
        let otherListeners = listener.databaseClient.listeners.map(\.address).filter { $0 != ownAddress }
        var description: Reply {
            describe(
                listener.advertisedMaster.addressToAdvertise(), name: name,
                flags: listener.isCutOffFromQuorum ? "master,s_down,disconnected" : "master",
                ["num-other-sentinels": "\(otherListeners.count)", "quorum": "1", "num-slaves": "0"])
        }
        let namesThisDatabase = arguments.count == 3 && arguments[2].text == name
        switch (arguments[1].keyword, arguments.count) {
        case ("masters", 2): return .array([description])
        case ("myid", 2): return .text(ServerCommands.runID(listener))
        case ("get-master-addr-by-name", 3):
            guard namesThisDatabase, !listener.isCutOffFromQuorum else { return .nullArray }
            let (host, port) = split(listener.advertisedMaster.addressToAdvertise())
            return .array([.text(host), .text(port)])
        case ("master", 3) where namesThisDatabase: return description
        case ("replicas", 3) where namesThisDatabase, ("slaves", 3) where namesThisDatabase: return .array([])
        case ("sentinels", 3) where namesThisDatabase:
            return .array(otherListeners.map { describe($0, name: $0, flags: "sentinel", [:]) })
        case ("master", 3), ("replicas", 3), ("slaves", 3), ("sentinels", 3):
            throw CommandError("No such master with that name")
        default: throw CommandError.unknownSubcommand(arguments)
        }
    }

    /// Publishes `+switch-master`. Each listener notifies its own subscribers, as each Sentinel does.
    static func announce(_ change: AdvertisedMaster.Switch, _ listener: Listener) {
        let (old, new) = (split(change.old), split(change.new))
        let message: String = "\(listener.settings.database) \(old.host) \(old.port) \(new.host) \(new.port)"
        listener.databaseClient.subscriptions.deliver(Array(message.utf8), channel: SentinelChannel.switchMaster)
    }

    private static func describe(
        _ address: String, name: String, flags: String, _ extraFields: KeyValuePairs<String, String>
    )
        -> Reply
    {
        let (host, port) = split(address)
        return .map(
            (["name", name, "ip", host, "port", port, "flags", flags] + extraFields.flatMap { [$0, $1] }).map(
                Reply.text))
    }

    /// Splits `host:port`. It removes the brackets around an IPv6 address, because clients expect a bare address.
    private static func split(_ address: String) -> (host: String, port: String) {
        guard let colon = address.lastIndex(of: ":") else { return (address, "") }
        return (address[..<colon].filter { $0 != "[" && $0 != "]" }, String(address[address.index(after: colon)...]))
    }
}
