package import KVMeasure

/// The counts and latencies of the operations in one phase of a load test.
package struct LoadTally: Sendable {
    /// A latency histogram for each kind of operation, in the order of `LoadOperation.allCases`. Latency is the time
    /// from an operation's scheduled send time until its response. Failures are excluded. Responses after the phase's
    /// end are included, so that slow operations are not missed.
    package private(set) var latencies = [LatencyHistogram](
        repeating: LatencyHistogram(), count: LoadOperation.allCases.count)
    /// The number of operations that completed without failure before the phase ended.
    package private(set) var completedCount = 0
    /// The number of conditional writes that were rejected because another client wrote first. They are not failures,
    /// so `completedCount` includes them, as it does operations on missing records.
    package private(set) var conflictCount = 0
    /// The number of operations that found no record.
    package private(set) var missingCount = 0
    /// The number of failed operations, by error name.
    package private(set) var failures: [String: Int] = [:]
    /// The number of operations that completed without failure in each second of the phase.
    package private(set) var completedPerSecond: [Int] = []
    package private(set) var sentPerServer: [Int]
    /// The number of operations that were scheduled within the phase, but for which no connection became free before
    /// the phase ended.
    package internal(set) var neverSentCount = 0

    init(servers: Int) { sentPerServer = [Int](repeating: 0, count: servers) }

    package var failedCount: Int { failures.values.reduce(0, +) }

    package func latency(_ operation: LoadOperation) -> LatencyHistogram { latencies[operation.index] }

    /// The number of these operations that did not fail, including those that completed after the phase's end.
    package func successCount(of operations: [LoadOperation]) -> Int {
        operations.reduce(0) { $0 + latency($1).countAsInt }
    }

    /// The latencies of all kinds of operation in one histogram.
    package var combinedLatency: LatencyHistogram {
        var all = LatencyHistogram()
        for histogram in latencies { all.add(histogram) }
        return all
    }

    /// The number of responses that reported success but had the wrong content.
    package var wrongContentCount: Int {
        failures.filter { $0.key.hasPrefix(LoadTally.wrongContentPrefix) }.values.reduce(0, +)
    }

    mutating func recordSend(_ server: Int) { sentPerServer[server] += 1 }

    /// Records the outcome of an operation.
    /// - Parameters:
    ///   - second: the whole seconds since the phase began; `nil` after its end.
    ///   - latency: in nanoseconds.
    mutating func record(
        _ operation: LoadOperation, _ outcome: LoadResponse.Outcome, latency: UInt64, second: Int?
    ) {
        switch outcome {
        case .failed(let name): return recordFailure(name)
        case .wrongContent(let name): return recordFailure(LoadTally.wrongContentPrefix + name)
        case .conflict: conflictCount += 1
        case .missing: missingCount += 1
        case .succeeded: break
        }
        latencies[operation.index].record(latency)
        guard let second else { return }
        completedCount += 1
        padCounts(toSeconds: second + 1)
        completedPerSecond[second] += 1
    }

    /// Counts failures under an error name. The names come from servers, so their number and length are limited.
    mutating func recordFailure(_ name: String, count: Int = 1) {
        let truncatedName = String(name.prefix(LoadTally.maximumErrorNameLength))
        let keepsName = failures[truncatedName] != nil || failures.count < LoadTally.maximumErrorNames
        // Wrong responses keep their prefix, because they invalidate the run.
        let otherName = name.hasPrefix(LoadTally.wrongContentPrefix) ? LoadTally.wrongContentPrefix + "other" : "other"
        failures[keepsName ? truncatedName : otherName, default: 0] += count
    }

    /// The prefix of the error name for a response that had the wrong content.
    static let wrongContentPrefix = "wrong: "
    private static let maximumErrorNameLength = 80
    /// The maximum number of distinct error names, not counting `other` and `wrong: other`.
    private static let maximumErrorNames = 64

    /// Pads the per-second counts with zeros up to `count` entries.
    mutating func padCounts(toSeconds count: Int) {
        while completedPerSecond.count < count { completedPerSecond.append(0) }
    }

    mutating func add(_ other: LoadTally) {
        for index in latencies.indices { latencies[index].add(other.latencies[index]) }
        completedCount += other.completedCount
        conflictCount += other.conflictCount
        missingCount += other.missingCount
        for (name, count) in other.failures.sorted(by: { $0.key < $1.key }) { recordFailure(name, count: count) }
        padCounts(toSeconds: other.completedPerSecond.count)
        for (second, count) in other.completedPerSecond.enumerated() { completedPerSecond[second] += count }
        for (server, count) in other.sentPerServer.enumerated() { sentPerServer[server] += count }
        neverSentCount += other.neverSentCount
    }
}
