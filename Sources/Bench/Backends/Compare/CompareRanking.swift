import KVMeasure

/// One backend's results.
package struct CompareRow: Sendable {
    package var candidate: CompareCandidate
    /// One value per round, in order. Disk space has a single value.
    package var samples: [CompareMetric: [Double]] = [:]
    package var durability: CompareDurability
    /// The error that left the backend without samples. Only an unranked backend can fail without ending the
    /// comparison.
    package var failure: String?

    package init(_ candidate: CompareCandidate) {
        self.candidate = candidate
        durability = candidate.library == nil ? .builtIn : .notChecked("it was not started")
    }

    package mutating func add(_ metrics: CompareMetrics) {
        for (metric, value) in metrics { samples[metric, default: []].append(value) }
    }

    /// The median over all rounds; `nil` if the metric could not be measured.
    package func median(_ metric: CompareMetric) -> Double? { samples[metric].map { BenchSpread($0).median } }
}

/// Decides which differences between backends are real. Pure.
///
/// A machine's speed drifts, so only values of the same round are compared. One backend beats another if it is ahead
/// in at least four fifths of the rounds, and by the metric's margin in the median round. Everything else is a tie.
package enum CompareRanking {
    /// The rows that are ranked: those of backends that are known to be durable.
    package static func ranked(_ rows: [CompareRow]) -> [CompareRow] { rows.filter(\.durability.isKnownDurable) }

    /// The ranked rows that no other ranked row beats, in their original order. Several rows mean a tie.
    package static func best(at metric: CompareMetric, among all: [CompareRow]) -> [CompareRow] {
        let rows = ranked(all)
        let unbeaten = rows.filter { row in !rows.contains { beats($0, row, at: metric) } }
        // Different rounds can decide different pairs, so the relation can have a cycle.
        return unbeaten.isEmpty ? rows : unbeaten
    }

    /// The best backend in the mixed workload. Ties are broken by the workload's more frequent operation, by disk space
    /// and by memory, and finally in favour of the default backend.
    /// - Returns: `nil` without ranked rows. `tieBreak` is the metric that decided a tie, if any.
    package static func choice(
        among rows: [CompareRow], readPercent: Int
    ) -> (row: CompareRow, tieBreak: CompareMetric?)? {
        var left = best(at: .mixed, among: rows)
        for metric in [readPercent >= 50 ? CompareMetric.reads : .writes, .bytesPerKey, .memory] where left.count > 1 {
            left = best(at: metric, among: left)
            if left.count == 1 { return (left[0], metric) }
        }
        return (left.first { $0.candidate.type == "lmdb" } ?? left.first).map { ($0, nil) }
    }

    /// A warning if a backend's speed varied so much that ties may hide real differences.
    package static func noiseWarning(_ rows: [CompareRow]) -> String? {
        let isNoisy = ranked(rows).contains { row in
            let rates = (row.samples[.mixed] ?? []).sorted()
            // Ignores the slowest fifth of the rounds, because a win survives that many noisy rounds.
            let usual = rates.dropFirst(rates.count / 5)
            return (usual.last ?? 0) > 2 * (usual.first ?? 0)
        }
        guard isNoisy else { return nil }
        return "speeds varied by more than a factor of 2 between rounds, so ties may hide real differences; repeat "
            + "the comparison on an idle machine"
    }

    private static func beats(_ one: CompareRow, _ other: CompareRow, at metric: CompareMetric) -> Bool {
        let (high, low) = metric.isHigherBetter ? (one, other) : (other, one)
        let rounds = Array(zip(high.samples[metric] ?? [], low.samples[metric] ?? []))
        let (factor, amount) = metric.margin
        let ahead = rounds.count { $0 > $1 }
        let clearlyAhead = rounds.count { $0 >= $1 * factor && $0 - $1 > amount }
        return 5 * ahead >= 4 * rounds.count && 2 * clearlyAhead > rounds.count
    }
}
