/// The parts of CONFIG that run at the leader, because `notify-keyspace-events` is stored in the database. Only
/// listeners send these commands, on behalf of their clients, so the commands are not in `CommandTable`.
package enum SettingCommands {
    /// CONFIG GET. The arguments are the names and values of the listener's own settings, which are included in the
    /// reply.
    package static let get: Command = Command("config|get", -1) { arguments, context in
        let classes: EventClasses = try context.keyspace.root().eventClasses
        return .map(arguments[1...].map(Reply.bulk) + [.text(EventClasses.settingName), .text(classes.description)])
    }

    /// CONFIG SET. The argument is the new value.
    package static let set: Command = Command("config|set", 2, .write) { arguments, context in
        try context.keyspace.setEventClasses(EventClasses(parsing: arguments[1]))
        return .ok
    }

    /// Returns the command that the arguments name; `nil` if there is no such command, or the number of arguments is
    /// wrong.
    package static func resolve(_ arguments: [Bytes]) -> Command? {
        [get, set].first { command in
            arguments.first?.elementsEqual(command.name.utf8) == true
                && (command.arity < 0 || arguments.count == command.arity)
        }
    }
}
