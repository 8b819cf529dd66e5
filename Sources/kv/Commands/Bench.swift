import ArgumentParser
import FoundationEssentials
import KVBackendBaselines
import KVBackendBench
import KVBackends
import KVConformance
import KVEssentials
import KVProtocols
import KVServer

/// `kv bench`
struct Bench: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Benchmark storage backends or a running cluster.",
        subcommands: [BenchBackends.self, BenchCluster.self])

    static func write(_ content: Data, to file: String) throws {
        try UserFile.write(content, to: file, replacing: true)
    }
}

/// `kv bench backends`
struct BenchBackends: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backends",
        abstract: "Measure the overhead of storage backends against direct library calls.",
        discussion: """
            To choose a backend, use `kv backend compare` instead.

            Each backend runs in a temporary directory under --path. Use the disk that will hold your data, \
            because an in-memory file system measures only CPU time. Results go to standard output.
            """)

    @Option(help: "An existing directory for the temporary data.", completion: .directory) var path = "."
    @Option(help: "Comma-separated backends. Defaults to all durable backends.")
    var backends: String?
    @Option(
        help: ArgumentHelp("Also benchmark the backend in this shared library. Can be repeated.", valueName: "library"))
    var plugin: [String] = []
    @Option(help: "Comma-separated workloads: \(BenchMix.allCases.map(\.rawValue).joined(separator: ", ")).") var mixes:
        String?
    @Option(help: "Comma-separated value sizes, such as 100,4KiB.") var sizes: String?
    @Option(help: "Comma-separated numbers of concurrent callers, whose operations are batched.") var writers: String?
    @Option(help: .duration("Time spent in backend calls per case and round."))
    var duration: DurationArgument<Seconds>?
    @Option(help: "End a case early after this many operations.") var operations: Int?
    @Option(help: "The number of rounds. Each round starts with new stores.") var rounds: Int?
    @Option(help: "The number of keys per store. Reduced for large values.") var keys: Int?
    @Option(help: "Write all results to this JSON file.") var json: String?
    @Option(help: "Write an HTML report with plots to this file.") var html: String?
    @Flag(help: "Skip the baselines (direct library calls).") var noBaselines = false
    @Flag(help: "Also run baselines that verify the data they read.") var checked = false
    @Flag(help: "Run for about a minute: two rounds, short cases and two value sizes.") var quick = false

    func run() async throws {
        let runner = try BenchRunner(try plan(), try contenders(), directory: path)
        if let warning = Build.benchmarkWarning { Output.note("warning: \(warning)") }
        let bar = ProgressBar()
        let report = try runner.run { progress in
            bar.show(Terminal.printable(progress.label), UInt64(progress.done), of: UInt64(progress.total))
        }
        bar.erase()
        Terminal.write(Array(report.text.utf8))
        if let json { try Bench.write(report.json(), to: json) }
        if let html { try Bench.write(Data(report.html.utf8), to: html) }
    }

    private func plan() throws -> BenchPlan {
        var plan = BenchPlan()
        if quick {
            (plan.rounds, plan.secondsPerCell, plan.valueSizes, plan.maximumKeyCount) = (2, 0.1, [100, 1024], 5000)
        }
        if let mixes {
            plan.mixes = try BenchBackends.splitList(mixes).map { name in
                guard let mix = BenchMix(rawValue: name) else {
                    let validNames = BenchMix.allCases.map(\.rawValue).joined(separator: ", ")
                    throw ValidationError("unknown workload \"\(name)\"; choose from: \(validNames)")
                }
                return mix
            }
        }
        if let sizes { plan.valueSizes = try ByteSize.parseList(sizes, option: "--sizes") }
        if let writers { plan.writerCounts = try BenchBackends.parseIntegers(writers, "--writers") }
        plan.secondsPerCell = duration?.seconds ?? plan.secondsPerCell
        plan.maximumOperationsPerCell = operations ?? plan.maximumOperationsPerCell
        plan.rounds = rounds ?? plan.rounds
        plan.maximumKeyCount = keys ?? plan.maximumKeyCount
        return plan
    }

    /// The backends to measure, and their baselines (direct library calls).
    private func contenders() throws -> [BenchContender] {
        let plugins = plugin.map { BenchContender(backend: BenchBackends.pluginBackend($0), baseline: nil) }
        for library in plugin {
            try StoreLocation.requireMeasurable(
                BenchBackends.pluginBackend(library), options: [:], in: FileManager.default.temporaryDirectory.path)
        }
        return try plugins
            + (backends.map(BenchBackends.splitList) ?? CompareSelection.installedDurableTypes).flatMap { type in
                let baselines = noBaselines ? [] : Baselines.of(backend: type)
                let backend = BenchContender(
                    backend: try BackendRegistry.factory(type: type), baseline: baselines.first?.name)
                return [backend] + (checked ? baselines : Array(baselines.prefix(1)))
            }
    }

    /// The registry's `plugin` backend, bound to a library and named after the library's file.
    private static func pluginBackend(_ library: String) -> BackendFactory {
        let file = library.split(separator: "/").last.map(String.init) ?? library
        return BackendFactory(type: file, summary: library, loadsLibrary: true) { context throws(StorageError) in
            var context = context
            context.options[BackendFactory.libraryOption] = .string(library)
            return try BackendRegistry.open(type: "plugin", context)
        }
    }

    private static func splitList(_ text: String) -> [String] { text.split(separator: ",").map(String.init) }

    private static func parseIntegers(_ text: String, _ option: String) throws -> [Int] {
        try splitList(text).map { item in
            guard let number = Int(item) else {
                throw ValidationError("\(option) expects comma-separated integers, not \"\(item)\"")
            }
            return number
        }
    }
}
