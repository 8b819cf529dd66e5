import KVMeasure

/// The result of a load test.
package struct LoadResult: Sendable {
    package var plan: LoadPlan
    /// The results of the phase that writes the initial records; `nil` if that phase was skipped.
    package var loadingTally: LoadTally?
    package var loadingSeconds = 0.0
    /// The results of the measurement phase.
    package var tally: LoadTally
    /// The generator's CPU time during the measurement, in seconds.
    package var generatorCPUSeconds = 0.0

    init(plan: LoadPlan) {
        self.plan = plan
        tally = LoadTally(servers: plan.endpoints.count)
    }

    package var operationsPerSecond: Double { Double(tally.completedCount) / Double(plan.measurementSeconds) }

    /// The reason why the results are invalid; `nil` if they are valid.
    package var invalidReason: String? {
        if tally.completedCount == 0 { return "no operation completed" }
        return tally.wrongContentCount > 0 ? "\(tally.wrongContentCount) responses were wrong" : nil
    }

    /// Returns the latency quantile for a fraction from 0 to 1, in nanoseconds. Operations that were scheduled but
    /// never sent are treated as slower than all completed operations.
    /// - Parameter latency: the latencies of the run, or of one kind of operation in the run.
    /// - Returns: `nil` if the percentile falls among the operations that were never sent, or if `latency` is empty.
    func percentile(_ fraction: Double, _ latency: LatencyHistogram) -> UInt64? {
        let responded = Double(latency.count)
        guard latency.count > 0 else { return nil }
        // Operations that were never sent have no kind, so they are assumed to have the same mix as the completed
        // operations.
        let totalCount = responded * (1 + Double(tally.neverSentCount) / Double(tally.combinedLatency.count))
        let targetRank = max(1, (fraction * totalCount).rounded(.up))
        // Use the midpoint between two ranks, so that a rounding error cannot select the next rank.
        return targetRank <= responded ? latency.percentile((targetRank - 0.5) / responded) : nil
    }

    /// The generator's CPU time per operation, in microseconds.
    package var generatorMicrosecondsPerOperation: Double {
        let count = tally.combinedLatency.countAsInt + tally.failedCount
        return count > 0 ? generatorCPUSeconds * 1e6 / Double(count) : 0
    }

    /// The percentiles to report. `fraction` is from 0 to 1.
    package static let percentiles: [(name: String, fraction: Double)] = [
        ("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p99.9", 0.999), ("max", 1),
    ]
}

extension LatencyHistogram {
    var countAsInt: Int { Int(clamping: count) }
}
