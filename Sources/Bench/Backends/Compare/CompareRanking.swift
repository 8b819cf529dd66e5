import KVMeasure

/// One backend's results.
package struct CompareRow: Sendable {
    package var candidate: CompareCandidate
    /// The measured values of each metric, one per round and in order. The disk space metrics have a single value.
    package var samples: [CompareMetric: [Double]] = [:]
    package var durability: CompareDurability
    /// The error that left the backend without samples. It is set only for an unranked backend, because a failure of a
    /// ranked backend aborts the comparison.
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

/// Decides which differences between backends are real and not noise. It has no side effects.
///
/// A machine's speed drifts, so only values of the same round are compared. One backend beats another if it is ahead in
/// at least four fifths of the rounds, and ahead by the metric's `margin` in more than half of them. Everything else is
/// a tie.
package enum CompareRanking {
    /// The rows that are ranked: those of backends that are known to be durable.
    package static func ranked(_ rows: [CompareRow]) -> [CompareRow] { rows.filter(\.durability.isKnownDurable) }

    /// The ranked rows that no other ranked row beats, in their original order. Several rows mean a tie.
    package static func best(at metric: CompareMetric, among all: [CompareRow]) -> [CompareRow] {
        let rows = ranked(all)
        let unbeaten = rows.filter { row in !rows.contains { beats($0, row, at: metric) } }
        // `beats` is not transitive, because each pair of backends may be decided by different rounds. If the wins form
        // a cycle, no row may be left unbeaten, and then all rows tie.
        return unbeaten.isEmpty ? rows : unbeaten
    }

    /// Returns the best backend in the mixed workload. Ties are broken by the speed of the workload's more frequent
    /// operation, then by disk space, then by memory, and finally in favour of the default backend.
    /// - Returns: `nil` if no row is ranked. `tieBreak` is the metric that decided a tie, if any.
    package static func recommend(
        among rows: [CompareRow], readPercent: Int
    ) -> (row: CompareRow, tieBreak: CompareMetric?)? {
        var remaining = best(at: .mixed, among: rows)
        for metric in [readPercent >= 50 ? CompareMetric.reads : .writes, .bytesPerKey, .memory]
        where remaining.count > 1 {
            remaining = best(at: metric, among: remaining)
            if remaining.count == 1 { return (remaining[0], metric) }
        }
        return (remaining.first { $0.candidate.type == "lmdb" } ?? remaining.first).map { ($0, nil) }
    }

    /// A warning if a backend's speed varied so much that ties may hide real differences.
    package static func noiseWarning(_ rows: [CompareRow]) -> String? {
        let isNoisy = ranked(rows).contains { row in
            let rates = (row.samples[.mixed] ?? []).sorted()
            // Ignore the slowest fifth of the rounds, because a backend can lose that many rounds and still win.
            let typicalRates = rates.dropFirst(rates.count / 5)
            return (typicalRates.last ?? 0) > 2 * (typicalRates.first ?? 0)
        }
        guard isNoisy else { return nil }
        return "speeds varied by more than a factor of 2 between rounds, so ties may hide real differences; repeat "
            + "the comparison on an idle machine"
    }

    private static func beats(_ row: CompareRow, _ other: CompareRow, at metric: CompareMetric) -> Bool {
        let (high, low) = metric.isHigherBetter ? (row, other) : (other, row)
        let rounds = Array(zip(high.samples[metric] ?? [], low.samples[metric] ?? []))
        let (factor, amount) = metric.margin
        let ahead = rounds.count { $0 > $1 }
        let clearlyAhead = rounds.count { $0 >= $1 * factor && $0 - $1 > amount }
        return 5 * ahead >= 4 * rounds.count && 2 * clearlyAhead > rounds.count
    }
}
