import KVDocuments
import KVEssentials
import KVServer

extension AdviceDocument {
    /// The advice text, followed by each command on its own line, ready to paste into a shell.
    func lines(for target: TargetOptions) -> [String] {
        let commands: [String] = commands.map { command in
            "    "
                + (command.machine.map { "\(command.run)    # on the machine of \($0)" }
                    ?? target.addingURL(command.run))
        }
        return (["  \(text)\(commands.isEmpty ? "" : ":")"] + commands).map { Terminal.printable($0) }
    }
}

extension TargetOptions {
    /// Adds `--url` to a suggested command if the current command was run with `--url`. Otherwise the suggested command
    /// could reach a different cluster.
    func addingURL(_ command: String) -> String {
        guard let url, !command.contains(" --url ") else { return command }
        return "\(command) --url \(Wording.shellQuoted(url))"
    }

    /// Adds `--url` to each `kv recover` command that a server's error quotes in backticks.
    func addingURL(_ failure: CommandFailure) -> CommandFailure {
        var updated: CommandFailure = failure
        updated.message = failure.message.split(separator: "`", omittingEmptySubsequences: false).enumerated()
            .map { $0 % 2 == 1 && $1.hasPrefix("kv recover") ? addingURL(String($1)) : String($1) }.joined(
                separator: "`")
        return updated
    }
}
