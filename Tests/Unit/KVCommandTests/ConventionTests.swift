import ArgumentParser
import Foundation
import KVBackends
import KVConfiguration
import KVDocuments
import KVProtocols
import Testing

@testable import kv

@Suite struct ConventionTests {
    private func parse(_ line: String) throws -> any ParsableCommand {
        try KV.parseAsRoot(Invocation.normalized(line.split(separator: " ").map(String.init)))
    }

    @Test(arguments: [("500ms", 500), ("1.1s", 1_100), ("2m", 120_000), ("1h30m", 5_400_000), ("1d", 86_400_000)])
    func `durations have units`(text: String, milliseconds: Int) {
        #expect(DurationArgument<Seconds>(argument: text)?.milliseconds == milliseconds)
    }

    @Test(arguments: ["", "s", "5x", "-1", "-1s", "nan", "inf", "1e99", "1m5", "1..2s", "5 s", "999999999d"])
    func `invalid durations are rejected`(text: String) { #expect(DurationArgument<Seconds>(argument: text) == nil) }

    @Test func `sizes have units`() {
        let sizes = ["100", "4KiB", "4k", "2kB", "1.5MiB", "1 GiB", "2Ti"].map { ByteSize(argument: $0)?.bytes }
        #expect(sizes == [100, 4096, 4096, 2000, 1_572_864, 1 << 30, 2 << 40])
        for text in ["", "KiB", "0.5", "-1KiB", "4x", "1e3", "99999999999GiB"] {
            #expect(ByteSize(argument: text) == nil)
        }
    }

    @Test func `bare numbers use the option's default unit`() throws {
        let put = try #require(try parse("put k v --timeout 1000 --ttl 70") as? Put)
        #expect(put.target.timeoutMilliseconds == 1_000 && put.ttl?.seconds == 70)
        #expect(try (parse("status --wait 2") as? Status)?.wait?.seconds == 2)
        #expect(try (parse("bench cluster h:1 --timeout 7000") as? BenchCluster)?.timeout.seconds == 7)
    }

    /// The usage error of a command line whose words may be empty; empty if there is none.
    private func usageError(_ words: [String]) -> String {
        do { _ = try Invocation.parse(words) } catch { return KV.message(for: error) }
        return ""
    }

    @Test(arguments: [["get", "k"], ["status"], ["snapshot", "save", "f"], ["bench", "cluster", "h:1"]])
    func `a short timeout needs a unit`(command: [String]) {
        for number in ["0", "0.5", "5", "999"] {
            #expect(usageError(command + ["--timeout", number]).contains("write \(number)s or \(number)ms"))
        }
        for timeout in ["5s", "5ms", "1000"] { #expect(usageError(command + ["--timeout", timeout]) == "") }
    }

    @Test(arguments: [
        "ls", "count", "du", "watch", "snapshot ls f", "snapshot diff f", "ls --prefix", "count --prefix",
        "du --prefix", "watch --view --prefix", "del --prefix", "del --all --prefix", "export --prefix",
        "snapshot save f --prefix", "snapshot restore f --prefix", "snapshot ls f --prefix", "snapshot diff f --prefix",
        "bench cluster h:1 --prefix",
    ])
    func `an empty prefix is rejected`(line: String) {
        let words: [String] = line.split(separator: " ").map(String.init)
        #expect(usageError(words + [""]).contains("the prefix is empty"))
        #expect(usageError(words + ["a"]) == "")
    }

    @Test func `client options can precede the command`() throws {
        let put = try #require(try parse("--url a:1,b:2, --timeout=2s put -- k --url") as? Put)
        #expect(put.target.urls == ["a:1", "b:2"] && put.target.timeoutMilliseconds == 2_000 && put.value == "--url")
        #expect(try (parse("--url a snapshot save f") as? SaveSnapshot)?.target.urls == ["a"])
        #expect(try (parse("--url a upgrade") as? Upgrade.Show)?.target.urls == ["a"])
    }

    @Test(arguments: [
        ("delete k", "del k"), ("rm k", "del k"), ("set k v", "put k v"), ("list", "ls"), ("members", "nodes"),
        ("alarm ls", "alarm list"), ("--version", "version"),
        ("bench cluster h:1 --value-bytes 4KiB", "bench cluster h:1 --value-bytes 4096"),
    ])
    func `aliases are equivalent`(alias: String, original: String) throws {
        #expect(try String(describing: parse(alias)) == String(describing: parse(original)))
    }

    @Test func `a prefix is named by --prefix, which commands without another argument may omit`() throws {
        for spelling in ["--prefix a/", "a/"] {
            #expect(try (parse("ls \(spelling)") as? kv.List)?.keys.prefix == "a/")
            #expect(try (parse("count \(spelling)") as? Count)?.keys.prefix == "a/")
            #expect(try (parse("watch \(spelling)") as? Watch)?.keys.prefix == "a/")
        }
        for line in ["ls a --prefix b", "watch --key a --prefix b"] {
            #expect(throws: (any Error).self) { try parse(line) }
        }
    }

    @Test func `every command that takes backend options names a plugin with --plugin`() {
        func check(_ command: any ParsableCommand.Type) {
            let help = KV.helpMessage(for: command, columns: 10_000)
            #expect(!help.contains("  --option <") || help.contains("  --plugin <library>"), "\(command)")
            for child in command.children { check(child) }
        }
        check(KV.self)
    }

    @Test func `the default help fits one screen, and the complete help lists every command`() throws {
        let lines = try #require(HelpOverview.text(for: ["--help"])).split(
            separator: "\n", omittingEmptySubsequences: false)
        #expect(lines.count <= 30 && lines.allSatisfy { $0.count <= 80 })
        #expect(lines.contains("  get       Print the value of a key."))
        let complete = try #require(HelpOverview.text(for: ["help", "all"]))
        for command in KV.children where command.configuration.shouldDisplay {
            #expect(complete.contains("\n  \(command.commandLineName)"), "\(command)")
        }
        #expect(HelpOverview.text(for: ["help", "get"]) == nil && HelpOverview.text(for: ["get", "--help"]) == nil)
    }

    @Test(arguments: [
        ("stauts", "'kv status'?"), ("snapshot sve f", "'kv snapshot save'?"), ("--url a", "no command"),
        ("help stauts", "'kv status'?"), ("backup", "'kv snapshot save'?"),
    ])
    func `a wrong command gets a suggestion`(line: String, hint: String) {
        let error = #expect(throws: ValidationError.self) { try parse(line) }
        #expect(error?.message.contains(hint) == true)
    }

    @Test func `--version is a top-level option and is rejected on writes`() throws {
        let version = try #require(try parse("--version") as? kv.Version)
        #expect(
            version.text(commit: "0123456789abcdef", isOptimized: true)
                == "0.7.0 (commit 0123456789ab, cluster level \(ClusterLevel.newest))")
        #expect(version.text(commit: "").contains("commit unknown"))
        #expect(version.text(commit: "", isOptimized: false).hasSuffix(", unoptimized)"))
        let error = try #require(throws: (any Error).self) { try parse("put k v --version 1.2.3") }
        #expect(KV.exitCode(for: error) == .validationFailure)
    }

    @Test func `an omitted value is read from input that is not empty`() throws {
        let pipe = Pipe()
        try pipe.fileHandleForWriting.write(contentsOf: Data([0, 255, 10]))
        try pipe.fileHandleForWriting.close()
        #expect(try ValueSource.readOmittedValue(from: pipe.fileHandleForReading.fileDescriptor) == [0, 255, 10])
        #expect(throws: ValidationError.self) {
            try ValueSource.readOmittedValue(from: pipe.fileHandleForReading.fileDescriptor)
        }
    }

    @Test func `control characters are escaped only for a terminal`() {
        let value = Array("\u{1B}\t\u{9B}".utf8)
        #expect(Output.value(value, isTerminal: false) == value)
        #expect(Output.value(value, isTerminal: true) == Array("\\u{1b}\t\\u{9b}\n".utf8))
        #expect(Output.row([[107], value], isTerminal: true) == Array("k\t\\u{1b}\\u{9}\\u{9b}\n".utf8))
        #expect(Output.row([[107], [255]], isTerminal: false) == [107, 9, 255, 10])
        #expect(Output.json(Array("\"\u{9B}\"".utf8), isTerminal: true) == Array("\"\\u009b\"\n".utf8))
        let reversing = Array("a\u{202E}b".utf8)
        #expect(Output.row([reversing], isTerminal: true) == Array("a\\u{202e}b\n".utf8))
        #expect(Output.json(reversing, isTerminal: true) == Array("a\\u202eb\n".utf8))
    }

    @Test func `a dry run requests only the plan`() async throws {
        let plan = #"{"partitions":0,"bytes":0,"nodes":[],"short":[],"reason":"too few nodes"}"#
        let server = try await FakeServer(health: .controller, .json(plan))
        let drain = try #require(try parse("drain w1 --dry-run --url \(server.url)") as? Drain)
        await #expect(throws: CommandFailure(.error, "the drain would be rejected: too few nodes")) {
            try await drain.run()
        }
        #expect(server.requests == ["POST /nodes/w1/drain?plan=true"])
    }

    @Test func `a dry run never has an unknown outcome`() async throws {
        let server = try await FakeServer(health: .controller, .disconnect)
        let drain = try #require(try parse("drain w1 --dry-run --url \(server.url)") as? Drain)
        let failure = await #expect(throws: CommandFailure.self) { try await drain.run() }
        #expect(failure?.code == .error && server.requests.count == 1)
    }

    @Test(arguments: [(0, "drained"), (1, "draining")])
    func `a finished drain is shown as drained`(replicas: Int, state: String) {
        var node = NodeDocument(name: "w1", state: .draining, findings: [], weight: 1)
        node.replicas = replicas
        #expect(NodesDocument(nodes: [node]).table.rows[0][1] == state)
    }

    @Test func `the node table has readable sizes and the name of a plugin`() {
        var node = NodeDocument(name: "a", state: .up, findings: [], weight: 100)
        node.backend = "plugin"
        #expect(NodesDocument(nodes: [node]).table.rows[0][3...5] == ["plugin", "-", "-"], "before its first report")
        node.lastHeartbeatMsAgo = 100
        #expect(NodesDocument(nodes: [node]).table.rows[0][3...5] == ["plugin", "0", "0 B"])
        (node.backendName, node.keys, node.bytesOnDisk) = ("page", 1_234_567, 293_552_128)
        #expect(NodesDocument(nodes: [node]).table.rows[0][3...5] == ["page (plugin)", "1,234,567", "280 MiB"])
    }

    @Test func `the default endpoints match the built-in configuration`() throws {
        let cluster = try ClusterConfiguration.load(
            text: ClusterConfiguration.standardText, source: "test", overrides: Overrides(),
            knownBackends: BackendRegistry.standard)
        #expect(cluster.controller?.publicURL == TargetOptions.defaultURL)
        #expect(cluster.nodes.map(\.publicURL) == TargetOptions.defaultNodeURLs)
    }

    @Test func `the man page describes every command under its real name`() {
        let page = Manual.page
        func check(_ command: any ParsableCommand.Type, _ title: String) {
            let usage = KV.usageString(for: command) + " "
            #expect(usage.hasPrefix(title + " ") && page.contains(".SS \(title)\n"), "\(title)")
            for child in command.children { check(child, "\(title) \(child.commandLineName)") }
        }
        for command in KV.children where command.configuration.shouldDisplay {
            check(command, "kv \(command.commandLineName)")
        }
        for title in ["SYNOPSIS", "ENVIRONMENT", "FILES"] { #expect(page.contains(".SH \(title)\n")) }
        #expect(page.contains(".TP\n\\fB\\-\\-if\\-version <version>\\fR\nWrite only if the key has this version.\n"))
        #expect(page.contains("<dir>\\fR\nThe data directory.\n"))
    }
}
