import Foundation
import KVSimulator

/// Runs a range of seeds on several threads. It reports failed seeds immediately, and statistics at the end.
struct RunCommand {
    private var flags = SimulationFlags()
    private var seeds: Range<UInt64> = 0..<0
    private var jobs = 1
    private var maximumFailures = 1

    init(_ arguments: inout Arguments) throws(UsageError) {
        while let flag = arguments.next() {
            if try flags.take(flag, &arguments) { continue }
            switch flag {
            case "--seeds": seeds = try arguments.value(of: flag, Self.range)
            case "--jobs": jobs = try arguments.value(of: flag) { Int($0).flatMap { 1...256 ~= $0 ? $0 : nil } }
            case "--failures": maximumFailures = try arguments.value(of: flag) { Int($0).flatMap { $0 > 0 ? $0 : nil } }
            default: throw UsageError("run does not know \(flag)")
            }
        }
        guard !seeds.isEmpty else { throw UsageError("run needs --seeds A..<B") }
    }

    /// Parses a range in Swift syntax: `0..<100`, or `0...99`, which no shell mistakes for a redirection.
    private static func range(_ text: String) -> Range<UInt64>? {
        for (dots, isClosed) in [("..<", false), ("...", true)] {
            guard let place = text.firstRange(of: dots) else { continue }
            guard let first = UInt64(text[..<place.lowerBound]), let last = UInt64(text[place.upperBound...]),
                last < .max, first < last + (isClosed ? 1 : 0)
            else { return nil }
            return first..<last + (isClosed ? 1 : 0)
        }
        return nil
    }

    func run() async -> Int32 {
        let began = ContinuousClock.now
        var summary = Summary()
        let options = flags.options
        await withTaskGroup(of: Simulation.Report.self) { group in
            var left = seeds.makeIterator()
            func begin() {
                guard summary.failed < maximumFailures, let seed = left.next() else { return }
                group.addTask { Simulation(seed: seed, options: options).run() }
            }
            for _ in 0..<jobs { begin() }
            for await report in group {
                summary.add(report)
                if !report.violations.isEmpty { printFailure(report) }
                begin()
            }
        }
        summary.print(elapsed: ContinuousClock.now - began, jobs: jobs, profile: options.weather)
        return summary.exitCode
    }

    private func printFailure(_ report: Simulation.Report) {
        print("seed \(report.seed) FAILED")
        for violation in report.violations { print("  \(violation)") }
        print("  to see how: kv-sim replay \(report.seed)\(flags.text)")
        fflush(nil)
    }
}

/// The totals of many runs.
private struct Summary {
    private var metrics = Metrics()
    private var seeds = 0
    private(set) var failed = 0
    private var isUnsafe = false
    /// A hash of all runs, regardless of their order.
    private var hash: UInt64 = 0

    mutating func add(_ report: Simulation.Report) {
        seeds += 1
        metrics.add(report.metrics)
        hash &+= (report.hash ^ report.seed) &* 0x9E37_79B9_7F4A_7C15
        if !report.violations.isEmpty { failed += 1 }
        if report.violations.contains(where: \.property.isSafety) { isUnsafe = true }
    }

    var exitCode: Int32 { failed == 0 ? 0 : isUnsafe ? 1 : 2 }

    func print(elapsed: Duration, jobs: Int, profile: FaultProfile) {
        let seconds = Double(elapsed.components.seconds) + Double(elapsed.components.attoseconds) / 1e18
        let simulated = Double(metrics.simulated) / 1e6
        let faults = zip(Fault.allCases, metrics.faults).filter { $0.1 > 0 }.map { "\($0.rawValue) \($1)" }
        let rate = Int(Double(metrics.operations) / max(seconds, 1e-9) / Double(jobs))
        Swift.print(
            """
            profile     \(profile.rawValue)
            seeds       \(seeds), of which \(failed) failed
            operations  \(metrics.operations): \(metrics.responded) answered, \(metrics.rejected) refused, \
            \(metrics.unknown) unknown
            events      \(metrics.events)
            elections   \(metrics.elections)
            moves       \(metrics.rememberships) memberships published, \(metrics.purges) tombstones purged
            faults      \(metrics.faults.reduce(0, +)): \(faults.joined(separator: ", "))
            watching    \(metrics.changes) changes told, \(metrics.lostChanges) times some were lost
            undecided   \(metrics.undecided) keys whose search was given up
            healing     at most \(metrics.healing) ms of calm
            time        \(Int(simulated)) s simulated in \(String(format: "%.1f", seconds)) s: \
            \(rate) operations/s and \(Int(Double(metrics.events) / max(seconds, 1e-9) / Double(jobs))) events/s per core
            hash        \(String(hash, radix: 16))
            """)
    }
}
