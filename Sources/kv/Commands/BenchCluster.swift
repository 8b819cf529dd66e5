import ArgumentParser
import FoundationEssentials
import KVLoad
import KVServer
import Synchronization

/// `kv bench cluster`
struct BenchCluster: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Benchmark a running kv, etcd or Redis cluster.",
        discussion: """
            Loads records starting at bench/000000000000 (unless --no-load is set), runs a warm-up that verifies \
            every response, and then measures. The records are not deleted afterwards.

            By default, each connection sends its next request when it receives a response. With --rate, requests \
            follow a fixed schedule and latency is measured from the scheduled time, even if no connection was \
            free. Requests that were never sent rank as the slowest.

            There are at most 64 distinct values, made of random letters and digits, which favors servers that \
            compress data. The load generator competes with servers on the same machine, so its CPU time is \
            reported.

            Workloads: \(LoadMix.presets.map(\.name).joined(separator: ", ")), and reads-0 to reads-100 for \
            the mix of `kv backend compare` with that percentage of reads. Workloads a to f follow YCSB, \
            except that f uses compare-and-swap, the Zipfian distribution covers existing records, and a scan \
            reads up to 100 records from the start of a 100-record block. Conditional writes that conflict count \
            as completed and are reported. Requests to etcd use its JSON gateway, which is slower than gRPC. \
            Requests to Redis use its native protocol.

            Exits with status 1 if no operation completed or a response was incorrect.
            """)

    @Argument(help: "Space-separated host:port addresses. Connections are distributed across them.")
    var servers: [String]

    @Option(help: "The type of server.") var target = LoadTarget.kv
    @Option(help: "The workload.") var mix = "get"
    @Option(help: "The key distribution. Defaults to that of the workload.") var distribution: LoadDistribution?
    @Option(help: "The total number of connections.") var connections = 64
    @Option(help: "The number of load generator threads.") var threads = 1
    @Option(help: "The number of records to load and access.") var records = 100_000
    @Option(help: ArgumentHelp("The value size, such as 100 or 4KiB.", valueName: "size"))
    var valueBytes = ByteSize(bytes: 100)
    @Option(help: "Send this many operations per second in total, on a fixed schedule.") var rate: Int?
    @Option(help: .duration("The length of the warm-up, in whole seconds.")) var warmUp = DurationArgument<Seconds>(
        seconds: 3)
    @Option(help: .duration("The length of the measurement, in whole seconds.")) var duration =
        DurationArgument<Seconds>(seconds: 10)
    @Option(help: ArgumentHelp("The request timeout, such as 10s.", valueName: "duration"))
    var timeout = DurationArgument<Milliseconds>(seconds: 20)
    @Option(help: "The random seed.") var seed: UInt64 = 1
    @Option(help: "The key prefix of the records.") var prefix = "bench/"
    @Flag(inversion: .prefixedNo, help: "Load the records first.") var load = true
    @Flag(help: "Also verify every response during the measurement.") var check = false
    @Option(help: "Write all results to this JSON file.") var json: String?
    @Option(help: "Write an HTML report with plots to this file.") var html: String?

    func validate() throws {
        try timeout.rejectAmbiguousTimeout()
        try PrefixOptions.rejectEmpty(prefix, advice: "omit --prefix to use bench/")
    }

    func run() async throws {
        // Thousands of connections exceed the default limit of open files.
        ProcessLimits.prepare()
        let plan = try plan()
        if let warning = Build.benchmarkWarning { Output.note("warning: \(warning)") }
        let result = try await measure(plan)
        let report = LoadReport(result)
        // The report contains error names that come from the servers, so its control characters are escaped.
        Terminal.write(Array(Terminal.printable(report.text, keepingNewlines: true).utf8))
        if let json { try Bench.write(report.json(), to: json) }
        if let html { try Bench.write(Data(report.html.utf8), to: html) }
        if let invalidReason = result.invalidReason {
            throw CommandFailure(.error, "the results are invalid: \(invalidReason)")
        }
    }

    private func measure(_ plan: LoadPlan) async throws -> LoadResult {
        let bars = StageBars()
        defer { bars.end() }
        do {
            return try await LoadRun.perform(plan) { bars.show($0) }
        } catch let error as LoadError {
            throw CommandFailure(.error, error.description)
        }
    }

    private func plan() throws -> LoadPlan {
        var plan = LoadPlan()
        plan.endpoints = try servers.map { text in
            guard let endpoint = LoadEndpoint(text) else {
                throw ValidationError("\"\(text)\" is not host:port")
            }
            return endpoint
        }
        guard let preset = LoadMix.preset(mix) else {
            let names = LoadMix.presets.map(\.name).joined(separator: ", ")
            throw ValidationError("--mix must be one of \(names), not \"\(mix)\"")
        }
        plan.mix = preset
        plan.mix.distribution = distribution ?? preset.distribution
        (plan.target, plan.connectionCount, plan.threadCount, plan.recordCount) = (
            target, connections, threads, records
        )
        (plan.valueBytes, plan.rate, plan.seed, plan.prefix) = (valueBytes.bytes, rate, seed, prefix)
        plan.warmUpSeconds = try warmUp.wholeSeconds(for: "--warm-up")
        plan.measurementSeconds = try duration.wholeSeconds(for: "--duration")
        plan.timeoutSeconds = try timeout.wholeSeconds(for: "--timeout")
        (plan.preloadsRecords, plan.checksContent) = (load, check)
        let problems = plan.problems
        guard problems.isEmpty else { throw ValidationError(problems.joined(separator: "; ")) }
        return plan
    }

    /// Shows a separate progress bar for each stage, so that each rate covers only its own stage.
    private final class StageBars: Sendable {
        private let current = Mutex((stage: "", bar: ProgressBar()))

        func show(_ progress: LoadRun.Progress) {
            current.locked { current in
                if progress.phaseName != current.stage {
                    current.bar.erase()
                    current = (progress.phaseName, ProgressBar())
                }
                current.bar.show(current.stage, UInt64(progress.done), of: UInt64(progress.total))
            }
        }

        func end() { current.locked { $0.bar.erase() } }
    }
}

extension LoadTarget: ExpressibleByArgument {}

extension LoadDistribution: ExpressibleByArgument {}
