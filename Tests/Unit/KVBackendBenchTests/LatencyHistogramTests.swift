import KVBackendBench
import KVMeasure
import KVProtocols
import Testing

@Suite struct LatencyHistogramTests {
    @Test("percentiles are at most 1% above the exact values", arguments: [1, 2, 3, 4] as [UInt64])
    func percentiles(seed: UInt64) {
        var numbers = SplitMix64(seed: seed)
        // Over many doublings: from nanoseconds to an hour.
        let durations = (0..<5000).map { _ in
            UInt64.random(in: 0..<(1 << UInt64.random(in: 1...41, using: &numbers)), using: &numbers)
        }
        var histogram = LatencyHistogram()
        for duration in durations { histogram.record(duration) }
        let sorted = durations.sorted()
        for fraction in [0, 0.001, 0.1, 0.5, 0.9, 0.95, 0.99, 0.999, 0.9999, 1] {
            let exact = sorted[max(0, Int((fraction * 5000).rounded(.up)) - 1)]
            let found = histogram.percentile(fraction)
            #expect(found >= exact && Double(found) <= Double(exact) * 1.01, "seed \(seed), \(fraction)")
        }
        #expect(histogram.maximum == sorted.last)
        #expect(histogram.count == 5000)
    }

    @Test("durations below 256 ns are exact")
    func short() {
        for duration in 0..<256 as Range<UInt64> {
            var histogram = LatencyHistogram()
            histogram.record(duration)
            histogram.record(1 << 40)
            #expect(histogram.percentile(0.5) == duration)
        }
    }

    @Test("a duration recorded for many operations is weighted by their count")
    func weights() {
        var histogram = LatencyHistogram()
        histogram.record(10, count: 99)
        histogram.record(1000)
        #expect(histogram.percentile(0.99) == 10)
        #expect(histogram.percentile(0.991) == 1000)
    }

    @Test("merging two histograms equals recording into one")
    func addition() {
        var first = LatencyHistogram()
        var second = LatencyHistogram()
        var both = LatencyHistogram()
        for duration in stride(from: 1 as UInt64, to: 1_000_000, by: 777) {
            if duration % 2 == 0 { first.record(duration) } else { second.record(duration) }
            both.record(duration)
        }
        first.add(second)
        #expect(first == both)
    }

    @Test("the maximum stays exact beyond the last bucket, and an empty histogram returns 0")
    func edges() {
        #expect(LatencyHistogram().percentile(0.5) == 0)
        var histogram = LatencyHistogram()
        histogram.record(.max)
        #expect(histogram.maximum == .max)
        #expect(histogram.percentile(1) < 1 << 43)
    }
}
