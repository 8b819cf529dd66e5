/// Every supported command.
package enum CommandTable {
    /// The commands, grouped under Redis's group names.
    package static let groups: [(name: String, commands: [Command])] = [
        ("string", StringCommands.all),
        ("bitmap", BitCommands.all + BitFieldCommands.all),
        ("hyperloglog", HyperLogLogCommands.all),
        ("generic", KeyCommands.all + ExpiryCommands.all + ScanCommands.all + SortCommands.all),
        ("hash", HashCommands.all),
        ("list", ListCommands.all),
        ("set", SetCommands.all),
        ("sorted-set", SortedSetCommands.all),
        ("stream", StreamCommands.entryCommands + StreamCommands.groupCommands),
        ("scripting", ScriptCommands.all),
        ("transactions", SessionCommands.transactions),
        ("pubsub", SessionCommands.pubsub),
        ("connection", SessionCommands.connection),
        ("server", SessionCommands.server + DatabaseCommands.all + MemoryUsageCommand.all),
    ]

    private static let byName = Dictionary(groups.flatMap(\.commands).map { ($0.name, $0) }) { first, _ in first }

    package static func command(named name: Bytes) -> Command? { byName[name.keyword] }

    /// Finds the command and checks its arity.
    package static func resolve(_ arguments: [Bytes]) throws(CommandError) -> Command {
        guard let command = command(named: arguments.first ?? []) else {
            var quoted = ""
            for argument in arguments.dropFirst() where quoted.utf8.count < 128 {
                quoted += "'\(Array(argument.prefix(128 - quoted.utf8.count)).text)' "
            }
            throw CommandError(
                "unknown command '\((arguments.first ?? []).excerpt)', with args beginning with: \(quoted)")
        }
        guard command.arity < 0 ? arguments.count >= -command.arity : arguments.count == command.arity else {
            throw .arity(command.name)
        }
        return command
    }
}
