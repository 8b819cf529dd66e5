import KVProtocols

/// One node's client traffic and disk usage, kept in memory at a fine resolution for 15 minutes, and at coarser ones
/// for up to a week. It takes 44 kB per node, allocated once.
struct TrafficHistory {
    /// The values of one sample. Rates are per second, and latencies are the p99 in milliseconds.
    enum Series: Int, CaseIterable {
        /// Rates of requests. `refused` counts rejected requests, and `unknown` counts writes with an unknown outcome.
        case writes, reads, refused, unknown
        case writeMilliseconds, readMilliseconds
        /// The fraction of the disk that is used, from 0 to 1.
        case disk

        /// Aggregates several samples of one node, or the samples of several nodes. Rates are summed if `summing` is
        /// set, and otherwise averaged. Latencies and disk usage take the maximum.
        func aggregate(_ values: some Sequence<Float>, summing: Bool) -> Float {
            let validValues = values.filter { !$0.isNaN }
            guard !validValues.isEmpty else { return .nan }
            switch self {
            case .writes, .reads, .refused, .unknown:
                let sum = validValues.reduce(0, +)
                return summing ? sum : sum / Float(validValues.count)
            case .writeMilliseconds, .readMilliseconds, .disk: return validValues.max() ?? .nan
            }
        }
    }

    /// The resolutions (*scales*) of the history, which cover 15 minutes, 12 hours and 7 days. `step` is the duration
    /// of one sample in milliseconds, and `count` is the number of samples.
    static let scales = [(step: 5_000, count: 180), (step: 60_000, count: 720), (step: 900_000, count: 672)]

    /// The longest interval between two reports that leaves no gap in the history, in milliseconds.
    private static let maximumReportInterval = 60_000

    private var rings = TrafficHistory.scales.map { SampleRing(count: $0.count) }
    private var lastReport: (traffic: Traffic, boot: UInt64, at: Int)?

    /// The node's disk usage in its last report.
    private(set) var disk: Traffic.Disk?

    /// Adds the traffic since the node's previous report to the history.
    /// - Parameter now: in milliseconds; never decreases.
    mutating func add(_ traffic: Traffic, boot: UInt64, now: Int) {
        disk = traffic.disk
        let step = Self.scales[0].step
        // Skip a second report within one step, because each step holds only one sample. The totals are cumulative, so
        // the skipped requests are counted in the next step's sample.
        if let lastReport, lastReport.boot == boot, lastReport.at / step == now / step { return }
        defer { lastReport = (traffic, boot, now) }
        guard let lastReport, lastReport.boot == boot, now > lastReport.at,
            now - lastReport.at <= Self.maximumReportInterval,
            let sample = Self.sample(from: lastReport.traffic, to: traffic, milliseconds: now - lastReport.at)
        else { return }
        for bucket in (lastReport.at / step + 1)...(now / step) { rings[0].set(bucket, sample) }
        // Recompute each coarser sample from the finer samples that it covers so far.
        for scale in 1..<rings.count {
            let ratio = Self.scales[scale].step / Self.scales[scale - 1].step
            let bucket = now / Self.scales[scale].step
            let finerSamples = (bucket * ratio..<(bucket + 1) * ratio).map { rings[scale - 1].sample(at: $0) }
            rings[scale].set(
                bucket,
                Series.allCases.map { series in
                    series.aggregate(finerSamples.map { $0[series.rawValue] }, summing: false)
                }
            )
        }
    }

    /// The samples of a scale up to now, oldest first; NaN where nothing is known.
    func samples(scale: Int, now: Int) -> [[Float]] {
        let newestBucket = now / Self.scales[scale].step
        return (newestBucket - Self.scales[scale].count + 1...newestBucket).map { rings[scale].sample(at: $0) }
    }

    /// The known samples of all scales that cover the time from `start` to `now`.
    func export(_ node: NodeID, from start: Int, to now: Int) -> [TrafficSample] {
        Self.scales.enumerated().flatMap { index, scale in
            let newest: Int = now / scale.step
            return (min(newest, max(start / scale.step, newest - scale.count + 1))...newest).compactMap {
                bucket -> TrafficSample? in
                let values: [Float?] = rings[index].sample(at: bucket).map { $0.isFinite ? $0 : nil }
                return values[0] == nil ? nil : TrafficSample(node: node, scale: index, bucket: bucket, values: values)
            }
        }
    }

    /// Stores a sample from another process, unless it is malformed or outside of its scale's range.
    /// - Returns: whether the sample was stored.
    mutating func merge(_ sample: TrafficSample, replacing: Bool, now: Int) -> Bool {
        guard Self.scales.indices.contains(sample.scale), sample.values.count == Series.allCases.count else {
            return false
        }
        let (step, count) = Self.scales[sample.scale]
        guard sample.bucket >= max(0, now / step - count + 1), sample.bucket <= now / step,
            replacing || rings[sample.scale].sample(at: sample.bucket)[0].isNaN
        else { return false }
        // The limit keeps sums finite.
        rings[sample.scale].set(sample.bucket, sample.values.map { $0.map { min(max($0, 0), 1e15) } ?? .nan })
        return true
    }

    /// The sample for the interval between two reports. `nil` if the totals have decreased, which means that they come
    /// from another process.
    private static func sample(from old: Traffic, to new: Traffic, milliseconds: Int) -> [Float]? {
        let seconds = Float(milliseconds) / 1_000
        guard old.reads.count == new.reads.count, old.writes.count == new.writes.count else { return nil }
        var rates: [Float] = []
        for (old, new) in [
            (old.writes, new.writes), (old.reads, new.reads), ([old.refused], [new.refused]),
            ([old.unknown], [new.unknown]),
        ] {
            guard zip(old, new).allSatisfy({ $0 <= $1 }) else { return nil }
            rates.append(Float(new.reduce(0, &+) &- old.reduce(0, &+)) / seconds)
        }
        return rates + [
            p99Milliseconds(old.writes, new.writes), p99Milliseconds(old.reads, new.reads),
            new.disk.map { Float($0.usedShare) } ?? .nan,
        ]
    }

    /// The p99 latency of the operations between two cumulative latency histograms, as the upper bound of the latency
    /// bucket that contains it; NaN if there were no operations.
    private static func p99Milliseconds(_ old: [UInt64], _ new: [UInt64]) -> Float {
        let counts = zip(old, new).map { $1 - $0 }
        let total = counts.reduce(0, +)
        guard total > 0 else { return .nan }
        var cumulativeCount: UInt64 = 0
        for (latencyBucket, count) in counts.enumerated() {
            cumulativeCount += count
            guard cumulativeCount * 100 < total * 99 else {
                return Float(Traffic.stepMilliseconds[min(latencyBucket, Traffic.stepMilliseconds.count - 1)])
            }
        }
        return .nan
    }
}

/// The newest samples of one scale, indexed by `bucket`, which is the time divided by the scale's step.
private struct SampleRing {
    private static let valuesPerSample = TrafficHistory.Series.allCases.count

    private let count: Int
    private var values: [Float]
    private var newestBucket: Int?

    init(count: Int) {
        self.count = count
        values = [Float](repeating: .nan, count: count * Self.valuesPerSample)
    }

    mutating func set(_ bucket: Int, _ sample: [Float]) {
        let before = newestBucket ?? bucket - 1
        for skipped in max(before + 1, bucket - count + 1)..<max(before + 1, bucket) { write(skipped, nil) }
        write(bucket, sample)
        newestBucket = max(before, bucket)
    }

    func sample(at bucket: Int) -> [Float] {
        guard let newestBucket, bucket >= 0, bucket <= newestBucket, bucket > newestBucket - count else {
            return [Float](repeating: .nan, count: Self.valuesPerSample)
        }
        let start = bucket % count * Self.valuesPerSample
        return Array(values[start..<start + Self.valuesPerSample])
    }

    private mutating func write(_ bucket: Int, _ sample: [Float]?) {
        let start = bucket % count * Self.valuesPerSample
        for index in 0..<Self.valuesPerSample { values[start + index] = sample?[index] ?? .nan }
    }
}
