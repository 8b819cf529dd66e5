import KVController
import KVDocuments
import KVServer

extension AdviceDocument {
    /// The sentence, and each command on a line of its own that can be pasted into a shell.
    func lines(for target: TargetOptions) -> [String] {
        let commands: [String] = commands.map { command in
            "    " + (command.machine.map { "\(command.run)    # on the machine of \($0)" } ?? target.aim(command.run))
        }
        return (["  \(text)\(commands.isEmpty ? "" : ":")"] + commands).map { Terminal.printable($0) }
    }
}

extension TargetOptions {
    /// Adds `--url` to a client command if this command had it. Otherwise that one could reach another cluster.
    func aim(_ command: String) -> String {
        guard let url, !command.contains(" --url ") else { return command }
        return "\(command) --url \(Wording.shellWord(url))"
    }

    /// The same for each `kv recover` that a server's error has between backticks.
    func aim(_ failure: CommandFailure) -> CommandFailure {
        var aimed: CommandFailure = failure
        aimed.message = failure.message.split(separator: "`", omittingEmptySubsequences: false).enumerated()
            .map { $0 % 2 == 1 && $1.hasPrefix("kv recover") ? aim(String($1)) : String($1) }.joined(separator: "`")
        return aimed
    }
}
