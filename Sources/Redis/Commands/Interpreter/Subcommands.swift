/// The subcommands of one command, with Redis's errors and a HELP subcommand.
struct Subcommands {
    /// A subcommand. The arity includes the command and subcommand names. A negative arity is a minimum.
    typealias Row = (name: String, arity: Int, usage: String)

    private let rows: [Row]

    init(_ rows: [Row]) { self.rows = rows + [("help", 2, "")] }

    static func syntaxError(_ arguments: [Bytes]) -> CommandError {
        CommandError(
            "unknown subcommand or wrong number of arguments for '\(arguments[1].excerpt)'. "
                + "Try \(arguments[0].keyword.uppercased()) HELP.")
    }

    /// Checks the subcommand and its arity, and returns its name in lower case.
    func name(in arguments: [Bytes]) throws -> String {
        let name: String = arguments[1].keyword
        guard let row = rows.first(where: { $0.name == name }) else { throw CommandError.unknownSubcommand(arguments) }
        guard row.arity < 0 ? arguments.count >= -row.arity : arguments.count == row.arity else {
            throw CommandError.arity("\(arguments[0].keyword)|\(name)")
        }
        return name
    }

    func help(_ arguments: [Bytes]) -> Reply {
        let title: String = "\(arguments[0].keyword.uppercased()) <subcommand> [<argument> ...]. Subcommands are:"
        let lines: [String] = rows.map { $0.name.uppercased() + ($0.usage.isEmpty ? "" : " " + $0.usage) }
        return .array(([title] + lines).map(Reply.simple))
    }
}
