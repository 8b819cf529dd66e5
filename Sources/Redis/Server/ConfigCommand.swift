import KVProtocols
import KVRedisCommands
import KVRedisExecutor

/// Implements CONFIG GET and CONFIG SET. The listener handles its own settings. `notify-keyspace-events` is a setting
/// of the database, so requests for it are forwarded to the leader.
enum ConfigCommand {
    /// Handles CONFIG, inside or outside a transaction. Returns either the encoded reply or the call to forward to the
    /// leader.
    static func step(_ arguments: [Bytes], _ session: Session, _ listener: Listener) throws -> Request.Step {
        switch (arguments[1].keyword, arguments.count) {
        case ("get", 3...):
            let patterns: [Glob] = arguments[2...].prefix(128).map { Glob(Array($0.keyword.utf8)) }
            let isRequested: (String) -> Bool = { name in patterns.contains { $0.matches(Array(name.utf8)) } }
            let namesAndValues: [Bytes] = settings(of: listener).filter { isRequested($0.key) }.flatMap {
                [Array($0.utf8), Array($1.description.utf8)]
            }
            if isRequested(EventClasses.settingName) { return forwardedStep(SettingCommands.get, namesAndValues) }
            return .responded(Reply.map(namesAndValues.map(Reply.bulk)).encoded(as: session.protocolVersion))
        case ("set", 4...):
            guard session.readOnlyTokenName == nil else { throw CommandError.noPermission("config|set") }
            if let eventClasses = try applySettings(arguments[2...], listener) {
                return forwardedStep(SettingCommands.set, [eventClasses])
            }
            return .responded(Reply.ok.encoded(as: session.protocolVersion))
        default: throw CommandError.unknownSubcommand(arguments)
        }
    }

    private static func forwardedStep(_ command: Command, _ arguments: [Bytes]) -> Request.Step {
        .call(Request.Call(command, [Array(command.name.utf8)] + arguments))
    }

    private static func settings(of listener: Listener) -> KeyValuePairs<String, any CustomStringConvertible> {
        [
            "appendonly": "yes", "appendfsync": "always", "save": "", "databases": CommandLimits.databaseCount,
            "maxmemory": 0, "maxmemory-policy": "noeviction", "maxclients": listener.settings.maximumConnections,
            "proto-max-bulk-len": listener.settings.maximumValueBytes, "timeout": 0,
            "slowlog-log-slower-than": listener.slowLog.thresholdMicroseconds,
            "slowlog-max-len": listener.slowLog.maximumLength,
        ]
    }

    /// Applies the listener's settings if all values are valid. The settings last until the node restarts.
    /// - Returns: the new value of `notify-keyspace-events`, if the command sets it.
    private static func applySettings(_ settings: ArraySlice<Bytes>, _ listener: Listener) throws -> Bytes? {
        var (rest, threshold, length) = (
            settings, listener.slowLog.thresholdMicroseconds, listener.slowLog.maximumLength
        )
        var eventClasses: Bytes?
        while let name = rest.popFirst()?.keyword {
            guard let value = rest.popFirst() else { throw CommandError.syntax }
            func number(in range: ClosedRange<Int64>) throws -> Int64 {
                if let number = value.asInteger, range.contains(number) { return number }
                throw CommandError("\(name) must be an integer from \(range.lowerBound) to \(range.upperBound)")
            }
            switch name {
            case "slowlog-log-slower-than": threshold = try number(in: -1 ... .max)
            case "slowlog-max-len": length = Int(try number(in: SlowLog.maximumLengthRange))
            case EventClasses.settingName:
                _ = try EventClasses(parsing: value)
                eventClasses = value
            default:
                throw CommandError(
                    "CONFIG SET is not supported for '\(name)'; settings are in the node's configuration file")
            }
        }
        (listener.slowLog.thresholdMicroseconds, listener.slowLog.maximumLength) = (threshold, length)
        return eventClasses
    }
}
