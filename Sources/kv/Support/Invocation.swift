import ArgumentParser
import KVConfiguration

/// Prepares the command line for ArgumentParser, which by itself accepts options only after their subcommand and
/// suggests nothing for a mistyped subcommand.
enum Invocation {
    /// The client options that may precede the subcommand. Each takes a value.
    private static let leadingOptions: Set<Substring> = ["--url", "--timeout", "--output", "-o"]
    /// Suggestions for the command names that users of other stores try first.
    private static let commandSuggestions: [String: String] = [
        "backup": "snapshot save", "restore": "snapshot restore", "join": "node --join",
    ]

    /// Parses the command line. If possible, only the named subcommand's parser is used, because building the tree of
    /// all commands slows down startup.
    static func parse(_ rawArguments: [String]) throws -> any ParsableCommand {
        if let lock = Lock.parseFastPath(rawArguments) { return lock }
        let arguments = try normalized(rawArguments)
        let subcommand = KV.children.first { $0.nameAndAliases.contains(arguments.first ?? "") }
        if let subcommand, subcommand.children.isEmpty {
            do {
                let command = try subcommand.parseAsRoot(Array(arguments.dropFirst()))
                if type(of: command) == subcommand { return command }
            } catch {
                // The full parser reports this error again, with the complete usage.
            }
        }
        return try KV.parseAsRoot(arguments)
    }

    /// Moves client options such as `--url` from before the subcommand to after it.
    /// - Throws: `ValidationError` for a missing or unknown command.
    static func normalized(_ arguments: [String]) throws -> [String] {
        var remaining = arguments[...]
        var path: [String] = []
        var options: [String] = []
        var command: any ParsableCommand.Type = KV.self
        while let word = remaining.first, !command.children.isEmpty {
            if leadingOptions.contains(word.prefix { $0 != "=" }) {
                let length = word.contains("=") ? 1 : 2
                options += remaining.prefix(length)
                remaining = remaining.dropFirst(length)
                continue
            }
            // Handle --version here, because ArgumentParser's version flag would apply to every subcommand:
            // `kv put KEY VALUE --version 1.2.3` would exit with 0 without writing anything.
            if path.isEmpty, word == "--version" { return ["version"] + remaining.dropFirst() }
            if path.isEmpty, word == "help" {
                // Check the command names first. For a mistyped command, the parser would show the nearest parent's
                // help, as if the command existed.
                if remaining.count > 1 { _ = try normalized(Array(remaining.dropFirst())) }
                return Array(remaining)
            }
            if word.hasPrefix("-") { break }
            guard let child = command.children.first(where: { $0.nameAndAliases.contains(word) }) else {
                throw unknownCommandError(word, in: command, path: path)
            }
            command = child
            path.append(remaining.removeFirst())
        }
        // Fail if there is no command. Printing the help instead would look like success to a service manager.
        guard !path.isEmpty || !remaining.isEmpty else { throw ValidationError("no command was specified") }
        return path + options + remaining
    }

    /// Formats a usage error that `command` threw while running, and adds that command's usage. ArgumentParser would
    /// add the usage of `kv` itself instead. Returns `nil` for other errors.
    static func message(for error: any Error, in command: any ParsableCommand.Type) -> String? {
        guard let error = error as? ValidationError, let path = path(to: command, from: KV.self) else { return nil }
        return """
            Error: \(error.message)
            Usage: \(KV.usageString(for: command))
              See '\(path.joined(separator: " ")) --help' for more information.
            """
    }

    /// The command that a command line names, even if its other arguments are invalid; `nil` if it is unknown.
    static func command(namedBy arguments: [String]) -> (any ParsableCommand.Type)? {
        guard let words = try? normalized(arguments) else { return nil }
        var command: any ParsableCommand.Type = KV.self
        for word in words {
            guard let child = command.children.first(where: { $0.nameAndAliases.contains(word) }) else { break }
            command = child
        }
        return command
    }

    /// The words after `kv` that name a command, such as `snapshot restore`.
    static func name(of command: any ParsableCommand.Type) -> String {
        (path(to: command, from: KV.self) ?? []).dropFirst().joined(separator: " ")
    }

    private static func path(to command: any ParsableCommand.Type, from parent: any ParsableCommand.Type) -> [String]? {
        guard parent != command else { return [parent.commandLineName] }
        return parent.children.lazy.compactMap { path(to: command, from: $0) }.first.map {
            [parent.commandLineName] + $0
        }
    }

    private static func unknownCommandError(_ word: String, in command: any ParsableCommand.Type, path: [String])
        -> ValidationError
    {
        let parent = (["kv"] + path).joined(separator: " ")
        let nearest =
            (path.isEmpty ? commandSuggestions[word] : nil)
            ?? nearestName(to: word, among: command.children.flatMap { $0.nameAndAliases })
        let help: String = path.isEmpty ? "kv help all" : "\(parent) --help"
        return ValidationError(
            "unknown command '\(parent) \(word)'. "
                + (nearest.map { "Did you mean '\(parent) \($0)'?" } ?? "Run '\(help)' to list the commands."))
    }
}

extension ParsableCommand {
    /// The name on the command line. Types whose names have several words must set `commandName`.
    static var commandLineName: String { configuration.commandName ?? "\(Self.self as Any.Type)".lowercased() }

    static var children: [any ParsableCommand.Type] { configuration.subcommands }

    fileprivate static var nameAndAliases: [String] { [commandLineName] + configuration.aliases }
}
