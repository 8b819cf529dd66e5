package import KVMeasure

/// The counts and latencies of the operations in one phase of a load test.
package struct LoadTally: Sendable {
    /// A latency histogram for each kind of operation, in the order of `LoadOperation.allCases`. Latency is the time
    /// from an operation's scheduled send time until its response. Failures are excluded. Responses after the phase's
    /// end are included, so that slow operations are not missed.
    package private(set) var latencies = [LatencyHistogram](
        repeating: LatencyHistogram(), count: LoadOperation.allCases.count)
    /// The number of operations that completed without failure before the phase ended.
    package private(set) var done = 0
    /// The number of conditional writes that were rejected because another client wrote first. They are not failures,
    /// so `done` includes them, as it does operations on missing records.
    package private(set) var conflicts = 0
    package private(set) var missing = 0
    /// The number of failed operations, by error name.
    package private(set) var failures: [String: Int] = [:]
    /// The number of operations that completed without failure in each second of the phase.
    package private(set) var seconds: [Int] = []
    /// The number of operations sent, by server.
    package private(set) var sent: [Int]
    /// The number of operations that were scheduled within the phase, but for which no connection became free before
    /// the phase ended.
    package internal(set) var neverSent = 0

    init(servers: Int) { sent = [Int](repeating: 0, count: servers) }

    package var failed: Int { failures.values.reduce(0, +) }

    package func latency(_ operation: LoadOperation) -> LatencyHistogram { latencies[operation.index] }

    package var latency: LatencyHistogram {
        var all = LatencyHistogram()
        for one in latencies { all.add(one) }
        return all
    }

    /// The number of responses that reported success but had the wrong content.
    package var wrong: Int { failures.filter { $0.key.hasPrefix(LoadTally.wrong) }.values.reduce(0, +) }

    mutating func send(_ server: Int) { sent[server] += 1 }

    /// Records the outcome of an operation.
    /// - Parameters:
    ///   - second: the whole seconds since the phase began; `nil` after its end.
    ///   - latency: in nanoseconds.
    mutating func record(
        _ operation: LoadOperation, _ outcome: LoadResponse.Outcome, latency: UInt64, second: Int?
    ) {
        switch outcome {
        case .failed(let name): return fail(name)
        case .wrong(let name): return fail(LoadTally.wrong + name)
        case .conflict: conflicts += 1
        case .missing: missing += 1
        case .done: break
        }
        latencies[operation.index].record(latency)
        guard let second else { return }
        done += 1
        fill(seconds: second + 1)
        seconds[second] += 1
    }

    /// Counts failures under an error name. The names come from servers, so their number and length are limited.
    mutating func fail(_ name: String, count: Int = 1) {
        let short = String(name.prefix(LoadTally.longestName))
        let isKnown = failures[short] != nil || failures.count < LoadTally.maximumErrorNames
        failures[isKnown ? short : "other", default: 0] += count
    }

    static let wrong = "wrong: "
    private static let longestName = 80
    /// The maximum number of distinct error names, not counting `other`.
    private static let maximumErrorNames = 64

    /// Pads the per-second counts with zeros up to `count` entries.
    mutating func fill(seconds count: Int) {
        while seconds.count < count { seconds.append(0) }
    }

    mutating func add(_ other: LoadTally) {
        for index in latencies.indices { latencies[index].add(other.latencies[index]) }
        done += other.done
        conflicts += other.conflicts
        missing += other.missing
        for (name, count) in other.failures.sorted(by: { $0.key < $1.key }) { fail(name, count: count) }
        fill(seconds: other.seconds.count)
        for (second, count) in other.seconds.enumerated() { seconds[second] += count }
        for (server, count) in other.sent.enumerated() { sent[server] += count }
        neverSent += other.neverSent
    }
}
