import ArgumentParser
import KVHTTP
import KVServer

/// `kv manual`, which prints the man page that `make install` installs.
struct Manual: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Print the man page in roff format.", shouldDisplay: false)

    private static let files: HelpTables.Entries = [
        ("./cluster.json", "The configuration that `kv init` creates. Pass it with --config."),
        ("./data/", "The data directories and logs of the built-in configuration."),
        ("/etc/kv/cluster.json", "The configuration that the systemd units read."),
        ("/etc/kv/security/", "The certificates and tokens of a cluster created with `kv init --hosts`."),
        ("/var/lib/kv/", "The data directories of a cluster created with `kv init --hosts`."),
    ]

    func run() async throws { Terminal.print(Manual.page) }

    static var page: String {
        var lines = [
            ".TH KV 1 \"\" \"kv \(KVVersion.current)\" \"User Commands\"", ".nh", ".ad l",
            ".SH NAME", "kv \\- server and client of a replicated key-value store",
            ".SH SYNOPSIS", ".B kv",
            "[\\fB\\-\\-url\\fR \\fIurls\\fR] \\fIcommand\\fR [\\fIoptions\\fR] [\\fIarguments\\fR]",
            ".br", ".B kv \\-\\-version", ".SH DESCRIPTION", escaped(KV.overview), ".SH COMMANDS",
        ]
        for command in KV.children { lines += section(command, parent: "kv") }
        for (title, entries) in [
            ("EXIT STATUS", HelpTables.exitStatus), ("ENVIRONMENT", HelpTables.environment), ("FILES", files),
        ] {
            lines += [".SH \(title)"] + definitionList(entries)
        }
        return lines.joined(separator: "\n")
    }

    private static func section(_ command: any ParsableCommand.Type, parent: String) -> [String] {
        let configuration = command.configuration
        guard configuration.shouldDisplay else { return [] }
        let title = "\(parent) \(command.commandLineName)"
        var lines = [
            ".SS \(title)", "\\fB\(escaped(KV.usageString(for: command)))\\fR", ".PP", escaped(configuration.abstract),
        ]
        if !configuration.aliases.isEmpty { lines.append("Aliases: \(configuration.aliases.joined(separator: ", ")).") }
        for paragraph in configuration.discussion.split(separator: "\n\n") {
            let text = paragraph.split(separator: "\n").map { escaped(String($0)) }
            lines.append(".PP")
            lines += paragraph.hasPrefix(" ") ? [".nf"] + text + [".fi"] : text
        }
        lines += definitionList(parameters(of: command))
        for child in command.children { lines += section(child, parent: title) }
        return lines
    }

    /// Reads a command's parameters from its unwrapped help text, because ArgumentParser has no stable API for them.
    private static func parameters(of command: any ParsableCommand.Type) -> HelpTables.Entries {
        var entries: HelpTables.Entries = []
        for block in KV.helpMessage(for: command, columns: 10_000).split(separator: "\n\n")
        where block.hasPrefix("ARGUMENTS:") || block.hasPrefix("OPTIONS:") {
            for line in block.split(separator: "\n").dropFirst() {
                let words = line.split(separator: " ")
                if line.hasPrefix("   "), !entries.isEmpty {
                    entries[entries.count - 1].meaning += words.joined(separator: " ")
                } else {
                    let term = words.prefix { $0.hasPrefix("-") || $0.hasPrefix("<") }
                    entries.append((term.joined(separator: " "), words.dropFirst(term.count).joined(separator: " ")))
                }
            }
        }
        return entries.filter { !$0.term.hasSuffix("--help") }
    }

    private static func definitionList(_ entries: HelpTables.Entries) -> [String] {
        entries.flatMap { [".TP", "\\fB\(escaped($0.term))\\fR", escaped($0.meaning)] }
    }

    /// Escapes one line for roff. Otherwise roff would treat a leading dot as a formatting command, and would turn the
    /// quotes in examples into curly quotes.
    private static func escaped(_ line: String) -> String {
        let text = line.replacing("\\", with: "\\e").replacing("-", with: "\\-").replacing("'", with: "\\(aq")
            .replacing("`", with: "\\(ga")
        return text.hasPrefix(".") ? "\\&" + text : text
    }
}
