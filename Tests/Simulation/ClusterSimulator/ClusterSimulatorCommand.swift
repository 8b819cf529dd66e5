import ArgumentParser
import Glibc

@testable import KVSimulator

@main struct ClusterSimulatorCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kv-cluster-sim", abstract: "Simulate whole clusters. Exits with status 1 if a run fails.",
        subcommands: [RunSeeds.self, RunChecks.self])
}

struct RunSeeds: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "run", abstract: "Run seeds.")

    @Argument(help: "A number, or a range such as 0...99.", transform: range) var seeds: ClosedRange<UInt64>
    @Option(help: "The faults and the workload. By default, each seed selects a profile.") var profile: ClusterProfile?
    @Flag(help: "Print messages, logs and client requests.") var trace = false
    @Flag(help: "Continue after a seed that fails.") var keepGoing = false

    private static func range(_ text: String) throws -> ClosedRange<UInt64> {
        let bounds = text.split(separator: "...", omittingEmptySubsequences: false).map { UInt64($0) }
        guard bounds.count <= 2, let first = bounds[0], let last = bounds[bounds.count - 1], first <= last else {
            throw ValidationError("write a number, or a range such as 0...99")
        }
        return first...last
    }

    func run() throws {
        var counts: [String: Int] = [:]
        for seed in seeds {
            let profile = profile ?? ClusterProfile.allCases[Int(seed % UInt64(ClusterProfile.allCases.count))]
            let result = SimulatedCluster.run(seed: seed, profile: profile, isTracing: trace)
            report(
                "seed \(seed) \(profile): \(result.now / 1_000) ms, \(result.events) events, hash \(result.hash.value)")
            counts.merge(result.counts.merging(["seeds": 1], uniquingKeysWith: +), uniquingKeysWith: +)
            guard let failure = result.failure(of: profile) else { continue }
            report("FAILED: \(failure)")
            counts["failures", default: 0] += 1
            if !keepGoing { break }
        }
        for name in counts.keys.sorted() { print(name, counts[name, default: 0]) }
        if counts["failures"] != nil { throw ExitCode.failure }
    }
}

struct RunChecks: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check", abstract: "Run the fixed seeds and the scripted scenarios.")

    @Argument(help: "The checks to run. Defaults to all: \(Check.all.map(\.name).joined(separator: ", ")).")
    var names: [String] = []

    func validate() throws {
        for name in names where !Check.all.contains(where: { $0.name == name }) {
            throw ValidationError("there is no check \(name); see --help")
        }
    }

    func run() throws {
        var hasFailed = false
        for check in Check.all where names.isEmpty || names.contains(check.name) {
            do {
                try check.run()
                report("check \(check.name) passed")
            } catch {
                report("check \(check.name) FAILED: \(error)")
                hasFailed = true
            }
        }
        if hasFailed { throw ExitCode.failure }
    }
}

extension ClusterProfile: ExpressibleByArgument {}

/// Flushes, so that the output shows how far a run got before a trap.
private func report(_ line: String) {
    print(line)
    fflush(nil)
}
