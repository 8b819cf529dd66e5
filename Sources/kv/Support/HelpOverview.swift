import ArgumentParser

/// The text of `kv --help`, which lists the everyday commands on one screen. `kv help all` shows ArgumentParser's
/// complete list.
enum HelpOverview {
    private static let groups: [(title: String, commands: [any ParsableCommand.Type])] = [
        ("Start", [MakeConfiguration.self, Up.self, RunNode.self]),
        ("Keys", [Get.self, Put.self, Delete.self, Undo.self, List.self, Watch.self, Transact.self, Lock.self]),
        (
            "Cluster",
            [Status.self, Invite.self, Remove.self, Upgrade.self, Snapshot.self, Backends.self, Security.self]
        ),
    ]

    /// Returns the help text that these arguments request; `nil` if the parser should handle them.
    static func text(for arguments: [String]) -> String? {
        switch arguments {
        case ["--help"], ["-h"], ["help"]: shortHelp
        case ["help", "all"]: KV.helpMessage()
        default: nil
        }
    }

    private static var shortHelp: String {
        let width: Int = groups.flatMap(\.commands).map { $0.commandLineName.count }.max() ?? 0
        let lists: [String] = groups.map { title, commands in
            "\(title):\n"
                + HelpTables.text(commands.map { ($0.commandLineName, $0.configuration.abstract) }, width: width)
        }
        return """
            kv runs a replicated key-value store, and is its command-line client.

            Usage: kv [--url URL] COMMAND [OPTIONS]

            \(lists.joined(separator: "\n"))

            kv help COMMAND   Describe a command and its options.
            kv help all       List all commands, environment variables and exit codes.
            """
    }
}
