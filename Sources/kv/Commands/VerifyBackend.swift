import ArgumentParser
import FoundationEssentials
import Glibc
import KVBackends
import KVConformance
import KVEssentials
import KVProtocols
import KVServer

/// `kv backend verify`
struct VerifyBackend: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify", abstract: "Run the conformance suite against a storage backend on this machine.",
        discussion: """
            Runs in a temporary directory under --path. Some cases run the backend in a child process to trace its \
            system calls and inject faults. They require Linux and permission to use ptrace, and are otherwise \
            reported as skipped. Exits with status 1 if a case fails.

            If the options name a store outside that directory, such as a table, it must be empty. The suite deletes \
            it after each case, and skips the cases that need the store's files.

            The last case runs a real node on the backend, on free loopback ports and without the KV_ environment \
            variables. It writes keys, restarts the node after SIGTERM and after SIGKILL, and reads the keys back. \
            To run only this case, add --only "real node".
            """)

    @Argument(help: "The backend type, as shown by `kv backend list`. Not needed with --plugin.")
    var type: String?

    @Option(
        help: ArgumentHelp("Test the backend in this shared library.", valueName: "library"), completion: .file())
    var plugin: String?

    @Option(name: .customLong("path"), help: ArgumentHelp("A directory on the disk to test.", valueName: "dir"))
    var path = "."

    @Option(
        name: .customLong("option"),
        help: ArgumentHelp(
            "A backend option, as in the configuration file. Can be repeated.", valueName: "name=value"))
    var options: [String] = []

    @Option(help: "The random seed. The same seed reproduces a run.")
    var seed: UInt64 = 1

    @Flag(help: "Use a million keys and many more power cuts, faults and random calls. Can take hours.")
    var long = false

    @Option(help: ArgumentHelp("Run only the cases whose names contain this text.", valueName: "text"))
    var only: String = ""

    @Option(
        help: ArgumentHelp(
            "Replay the calls in this file, as printed by a failed case, instead of running the suite.",
            valueName: "file"))
    var script: String?

    func run() async throws {
        let (factory, parsedOptions) = try selectedBackend()
        try VerifyBackend.validateOptions(parsedOptions, for: factory)
        let directory = try VerifyBackend.createTemporaryDirectory(in: path)
        defer { VerifyBackend.remove(directory) }
        var suite = ConformanceSuite(
            factory, options: parsedOptions, temporaryFolder: directory, seed: seed, worker: .thisProgram, isLong: long)
        if Terminal.Stream.error.isTerminal {
            suite.progress = { Output.note("         … \($0)") }
        }
        try suite.requireEmptyStore()
        if let script { return try replayScript(script, suite) }
        let verification = ConformanceVerification(suite, only: only)
        let runsNodeCase = ConformanceVerification.caseName(RealNodeTestCase.name, matchesFilter: only)
        guard runsNodeCase || !verification.cases.isEmpty else {
            throw CommandFailure(.error, "no case name contains \"\(only)\"; omit --only to run all cases")
        }
        var summary = verification.run(VerifyBackend.show)
        if runsNodeCase {
            let result = await RealNodeTestCase(suite: suite).run()
            VerifyBackend.show(result)
            summary.add(result)
        }
        Output.line(summary.text)
        // The message is empty, because the failed cases were already printed.
        if summary.failed > 0 { throw CommandFailure(.error, "") }
    }

    /// Returns the factory of the selected backend and the backend's options, which include a plugin's library.
    private func selectedBackend() throws -> (BackendFactory, [String: OptionValue]) {
        guard let type = type ?? (plugin == nil ? nil : "plugin") else {
            throw ValidationError("specify a backend type, or a shared library with --plugin")
        }
        let factory = try BackendRegistry.factory(type: type)
        guard plugin == nil || factory.loadsLibrary else {
            throw ValidationError("specify either \(type) or --plugin, not both")
        }
        return (factory, try VerifyBackend.parse(options, plugin: plugin, for: factory))
    }

    private static func show(_ result: ConformanceVerification.Result) {
        Output.line(Terminal.printable(result.text, keepingNewlines: true))
    }

    private func replayScript(_ file: String, _ suite: ConformanceSuite) throws {
        do {
            let text = try String(contentsOfFile: file, encoding: .utf8)
            try suite.run(OperationScript(text))
            Output.line("all results are correct")
        } catch let failure as ConformanceFailure {
            throw CommandFailure(.error, failure.message)
        } catch {
            throw CommandFailure(.error, "cannot read \(file): \(error.reason)")
        }
    }

    /// Parses the options into the values that a configuration file would give, and adds a plugin's library.
    static func parse(
        _ options: [String], plugin: String? = nil, for factory: BackendFactory
    ) throws -> [String: OptionValue] {
        let parsedOptions = try BackendOption.parse(options, plugin: plugin)
        for name in parsedOptions.keys.sorted() where !factory.loadsLibrary && !factory.options.contains(name) {
            let availableOptions = factory.options.isEmpty ? "none" : factory.options.joined(separator: ", ")
            throw ValidationError(
                "the backend \"\(factory.type)\" has no option \(name); available options: \(availableOptions)")
        }
        return parsedOptions
    }

    /// Validates the options up front, so that a missing library or an invalid option is reported once, instead of as a
    /// failure of every case.
    static func validateOptions(_ options: [String: OptionValue], for factory: BackendFactory) throws {
        guard !factory.loadsLibrary || options[BackendFactory.libraryOption] != nil else {
            throw ValidationError("the backend \"\(factory.type)\" needs a library; add --plugin LIBRARY")
        }
        let rejected = factory.rejectedOptions(options, try factory.describe(options))
        guard rejected.isEmpty else { throw ValidationError(rejected.map(\.message).joined(separator: "; ")) }
    }

    private static func createTemporaryDirectory(in path: String) throws -> String {
        let directory = URL(fileURLWithPath: path).appendingPathComponent("verify-\(UUID().uuidString)").path
        do {
            try FileManager.default.createDirectory(
                atPath: directory, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        } catch {
            throw CommandFailure(.error, "cannot create a directory in \(path): \(error.reason)")
        }
        return directory
    }

    private static func remove(_ directory: String) {
        do {
            try FileManager.default.removeItem(atPath: directory)
        } catch {
            Terminal.printError("cannot remove \(directory): \(error.reason)")
        }
    }
}
