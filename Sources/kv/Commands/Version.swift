import ArgumentParser
import CCommit
import KVHTTP
import KVProtocols
import KVServer

/// `kv version`
struct Version: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Print the version, commit and highest supported cluster level.",
        discussion: """
            The first word is the version number. Use -o raw to print only that. A debug build, which is much \
            slower, says that it is unoptimized.
            """)

    @OptionGroup var output: OutputOptions

    func run() async throws { Output.line(text(commit: String(cString: kv_commit()))) }

    func text(commit hash: String, isOptimized: Bool = Build.isOptimized) -> String {
        let commit = hash.isEmpty ? "unknown" : hash
        let (version, level) = (KVVersion.current, ClusterLevel.newest)
        return switch output.output {
        case .raw: version
        case .json: #"{"version":"\#(version)","commit":"\#(commit)","level":\#(level),"optimized":\#(isOptimized)}"#
        case .table, nil:
            "\(version) (commit \(commit.prefix(12)), cluster level \(level)\(isOptimized ? "" : ", unoptimized"))"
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
        guard let completionShell = shells[shell] else {
            throw ValidationError("unsupported shell; choose bash, zsh or fish")
        }
        Terminal.print(KV.completionScript(for: completionShell))
    }
}
