package import FoundationEssentials
import KVEssentials
import KVMeasure
import KVSystem

/// Formats the result of a load test as text, HTML or JSON.
package struct LoadReport {
    let result: LoadResult

    package init(_ result: LoadResult) { self.result = result }

    private var plan: LoadPlan { result.plan }
    private var tally: LoadTally { result.tally }

    /// The label and the text of each line that describes the measurement.
    var facts: [(String, String)] {
        let mix = LoadOperation.allCases.compactMap { operation in
            let variant = plan.mix.variants[operation].map { " (1 in \($0.oneIn): \($0.operation.rawValue))" } ?? ""
            return plan.mix.percentages[operation].map { "\($0)% \(operation.rawValue)\(variant)" }
        }
        var facts = [
            ("target", "\(plan.target.rawValue): \(plan.endpoints.map(\.description).joined(separator: " "))"),
            ("durability", plan.target.guarantees + ", unless configured otherwise"),
            ("mix", "\(plan.mix.name): \(mix.joined(separator: ", ")), \(plan.mix.distribution.rawValue)"),
            ("records", "\(plan.recordCount), values of \(plan.valueBytes) bytes"),
            ("connections", "\(plan.connectionCount), from \(plan.threadCount) thread(s)"),
            (
                "load",
                plan.rate.map { "open loop: \($0)/s on a fixed schedule; latency is measured from the scheduled time" }
                    ?? "closed loop: each connection sends its next request after the previous response"
            ),
            ("measured", "\(plan.measurementSeconds) s after a warm-up of \(plan.warmUpSeconds) s"),
        ]
        if let loading = result.loadingTally {
            let rate = Double(loading.completedCount) / max(result.loadingSeconds, 1e-9)
            facts.append(("loaded", "\(loading.completedCount) records, \(BenchFormat.number(rate))/s"))
        }
        facts.append(
            (
                "generator",
                "\(BenchFormat.number(result.generatorMicrosecondsPerOperation)) µs of CPU time per operation"
            ))
        if !Build.isOptimized { facts.append(("build", "unoptimized")) }
        return facts
    }

    /// Warnings that a reader needs to interpret the results; empty if there are none.
    var warnings: [String] {
        var warnings = tally.failures.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.map { name, count in
            "\(count) operations failed: \(name)"
        }
        if tally.conflictCount > 0 {
            warnings.append("\(tally.conflictCount) conditional writes conflicted with a newer version")
        }
        if tally.missingCount > 0 { warnings.append("\(tally.missingCount) operations found no record") }
        if tally.neverSentCount > 0 {
            warnings.append(
                "\(tally.neverSentCount) scheduled operations were never sent because no connection was free")
        }
        let sentRange = (tally.sentPerServer.min() ?? 0, tally.sentPerServer.max() ?? 0)
        if sentRange.0 * 2 < sentRange.1 {
            warnings.append("uneven load: servers received between \(sentRange.0) and \(sentRange.1) operations")
        }
        return warnings
    }

    static let columns = ["operation", "count", "per second"] + LoadResult.percentiles.map { $0.name + " ms" }

    var rows: [[String]] {
        let kinds = LoadOperation.allCases.filter { tally.latency($0).count > 0 }
        var rows = kinds.map { row($0.rawValue, tally.latency($0)) }
        if kinds.count != 1 { rows.append(row("all", tally.combinedLatency)) }
        return rows
    }

    private func row(_ name: String, _ latency: LatencyHistogram) -> [String] {
        // Derive the rate from this row's fraction of all responses, and not from its count. The count includes
        // responses that arrived after the measurement ended, which the rate excludes.
        let fraction = Double(latency.count) / Double(max(1, tally.combinedLatency.count))
        return [name, String(latency.count), BenchFormat.number(result.operationsPerSecond * fraction)]
            + LoadResult.percentiles.map { percentile in
                result.percentile(percentile.fraction, latency).map { BenchFormat.number(Double($0) / 1e6) }
                    ?? (tally.neverSentCount > 0 ? "not sent" : "none")
            }
    }

    package var text: String {
        var lines = facts.map { Wording.padded($0.0, to: 12) + " " + $0.1 }
        lines += [""] + Wording.table(alignedRight: [LoadReport.columns] + rows) + warnings.map { "! \($0)" }
        return lines.joined(separator: "\n") + "\n"
    }

    /// The result as one JSON document. Durations are in nanoseconds.
    package func json() throws -> Data {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .prettyPrinted, .withoutEscapingSlashes]
        encoder.keyEncodingStrategy = .convertToSnakeCase
        return try encoder.encode(ResultDocument(result))
    }

    private struct ResultDocument: Encodable {
        struct Operation: Encodable {
            var count: UInt64
            var latencyNs: [String: UInt64?]
        }

        var target: String
        var servers: [String]
        var mix: String
        var distribution: String
        var connections: Int
        var threads: Int
        var records: Int
        var valueBytes: Int
        var rate: Int?
        var seed: UInt64
        var prefix: String
        /// Whether the content of every response was checked during the measurement.
        var checks: Bool
        var warmUpSeconds: Int
        var timeoutSeconds: Int
        /// The duration of the measurement.
        var seconds: Int
        /// The number of operations that completed without failure before the measurement ended.
        var done: Int
        var perSecond: Double
        var conflicts: Int
        var missing: Int
        var neverSent: Int
        /// The number of failed operations, by error name.
        var failed: [String: Int]
        /// The number of operations sent to each server, in the order of `servers`.
        var sent: [Int]
        /// The number of operations that completed without failure in each second.
        var eachSecond: [Int]
        var loadedPerSecond: Double?
        /// The load generator's CPU time per operation.
        var generatorMicroseconds: Double
        /// Whether the load generator was a release build.
        var optimized = Build.isOptimized
        /// The number of operations that completed without failure. Unlike `done`, it includes responses after the
        /// measurement ended. The percentiles cover these operations and those that were never sent.
        var count: UInt64
        /// The latency percentiles; `null` where a percentile falls among operations that were never sent.
        var latencyNs: [String: UInt64?]
        var operations: [String: Operation]

        init(_ result: LoadResult) {
            let (plan, tally) = (result.plan, result.tally)
            target = plan.target.rawValue
            servers = plan.endpoints.map(\.description)
            mix = plan.mix.name
            distribution = plan.mix.distribution.rawValue
            connections = plan.connectionCount
            threads = plan.threadCount
            records = plan.recordCount
            valueBytes = plan.valueBytes
            rate = plan.rate
            seconds = plan.measurementSeconds
            seed = plan.seed
            prefix = plan.prefix
            checks = plan.checksContent
            warmUpSeconds = plan.warmUpSeconds
            timeoutSeconds = plan.timeoutSeconds
            done = tally.completedCount
            perSecond = result.operationsPerSecond
            conflicts = tally.conflictCount
            missing = tally.missingCount
            neverSent = tally.neverSentCount
            failed = tally.failures
            sent = tally.sentPerServer
            eachSecond = tally.completedPerSecond
            loadedPerSecond = result.loadingTally.map { Double($0.completedCount) / max(result.loadingSeconds, 1e-9) }
            generatorMicroseconds = result.generatorMicrosecondsPerOperation
            let latencies = { (latency: LatencyHistogram) in
                Dictionary(
                    uniqueKeysWithValues: LoadResult.percentiles.map {
                        ($0.name, result.percentile($0.fraction, latency))
                    }
                )
            }
            count = tally.combinedLatency.count
            latencyNs = latencies(tally.combinedLatency)
            let kinds = LoadOperation.allCases.filter { tally.latency($0).count > 0 }
            operations = Dictionary(
                uniqueKeysWithValues: kinds.map { kind in
                    let latency = tally.latency(kind)
                    return (kind.rawValue, Operation(count: latency.count, latencyNs: latencies(latency)))
                })
        }
    }
}
