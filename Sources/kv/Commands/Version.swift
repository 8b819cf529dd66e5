import ArgumentParser
import CCommit
import KVHTTP
import KVProtocols
import KVServer

/// `kv version`
struct Version: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Print the version, commit and highest supported cluster level.",
        discussion: "The first word is the version number. Use -o raw to print only that.")

    @OptionGroup var output: OutputOptions

    func run() async throws { Output.line(text(commit: String(cString: kv_commit()))) }

    func text(commit hash: String) -> String {
        let commit = hash.isEmpty ? "unknown" : hash
        return switch output.output {
        case .raw: KVVersion.current
        case .json: #"{"version":"\#(KVVersion.current)","commit":"\#(commit)","level":\#(ClusterLevel.newest)}"#
        case .table, nil: "\(KVVersion.current) (commit \(commit.prefix(12)), cluster level \(ClusterLevel.newest))"
        }
    }
}

/// `kv completion`
struct Completion: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Print a completion script for a shell.", discussion: "For example: source <(kv completion bash)")

    @Argument(help: "The shell: bash, zsh or fish.") var shell: String

    func run() async throws {
        let shells: [String: CompletionShell] = ["bash": .bash, "zsh": .zsh, "fish": .fish]
        guard let known = shells[shell] else { throw ValidationError("unsupported shell; choose bash, zsh or fish") }
        Terminal.print(KV.completionScript(for: known))
    }
}
