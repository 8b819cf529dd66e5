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

    /// The value that the report shows. For a cluster it is the mean, because the median would ignore a flush that
    /// slows only some rounds.
    func result(_ metric: CompareMetric) -> Double? {
        metric == .cluster ? samples[metric].map { $0.reduce(0, +) / Double($0.count) } : median(metric)
    }
}

/// Decides which differences between backends are real and not noise. It has no side effects.
///
/// A machine's speed drifts, so only values of the same round are compared. One backend beats another if it is ahead in
/// at least four fifths of the rounds, and ahead by the metric's `margin` in more than half of them. Flushes make a
/// cluster's rounds uneven, so it needs that margin in the mean instead of the four fifths. Everything else is a tie.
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

    /// Returns the backend with the fastest cluster, or the default backend if it ties for that; `nil` if no row is
    /// ranked.
    package static func recommend(among rows: [CompareRow]) -> CompareRow? {
        let fastest = best(at: .cluster, among: rows)
        return fastest.first { $0.candidate.isDefault }
            ?? fastest.max { ($0.result(.cluster) ?? 0) < ($1.result(.cluster) ?? 0) }
    }

    /// A warning if a backend's speed varied so much that ties may hide real differences.
    package static func noiseWarning(_ rows: [CompareRow]) -> String? {
        let isNoisy = ranked(rows).contains { row in
            let rates = (row.samples[.cluster] ?? []).sorted()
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
        let isAheadOverall =
            metric == .cluster
            ? (high.result(metric) ?? 0) >= (low.result(metric) ?? 0) * factor : 5 * ahead >= 4 * rounds.count
        return isAheadOverall && 2 * clearlyAhead > rounds.count
    }
}
