/// The subcommands of one command, with Redis's errors and a HELP subcommand.
struct Subcommands {
    /// A subcommand. The arity includes the command and subcommand names. A negative arity is a minimum.
    typealias Subcommand = (name: String, arity: Int, usage: String)

    private let subcommands: [Subcommand]

    init(_ subcommands: [Subcommand]) { self.subcommands = subcommands + [("help", 2, "")] }

    static func syntaxError(_ arguments: [Bytes]) -> CommandError {
        CommandError(
            "unknown subcommand or wrong number of arguments for '\(arguments[1].excerpt)'. "
                + "Try \(arguments[0].keyword.uppercased()) HELP.")
    }

    /// Checks the subcommand and its arity, and returns its name in lower case.
    func validatedName(in arguments: [Bytes]) throws -> String {
        let name: String = arguments[1].keyword
        guard let subcommand = subcommands.first(where: { $0.name == name }) else {
            throw CommandError.unknownSubcommand(arguments)
        }
        guard subcommand.arity < 0 ? arguments.count >= -subcommand.arity : arguments.count == subcommand.arity else {
            throw CommandError.arity("\(arguments[0].keyword)|\(name)")
        }
        return name
    }

    func help(_ arguments: [Bytes]) -> Reply {
        let title: String = "\(arguments[0].keyword.uppercased()) <subcommand> [<argument> ...]. Subcommands are:"
        let lines: [String] = subcommands.map { $0.name.uppercased() + ($0.usage.isEmpty ? "" : " " + $0.usage) }
        return .array(([title] + lines).map(Reply.simple))
    }
}
