import KVProtocols
import Testing

@Suite struct DurationHistogramTests {
    private func histogram(_ durations: [UInt64]) -> DurationHistogram {
        durations.reduce(into: DurationHistogram(bounds: [100, 200, 1_000])) { $0.record($1) }
    }

    @Test func `a bucket's upper bound is inclusive`() {
        let histogram = histogram([0, 100, 101, 200, 201, 1_000, 1_001])
        #expect(histogram.buckets == [2, 2, 2, 1])
        #expect(histogram.count == 7 && histogram.sum == 2_603)
    }

    @Test func `quantiles are interpolated within their bucket`() {
        let histogram = histogram([50, 150, 150, 500])
        #expect([0.125, 0.25, 0.5, 0.99, 1].map(histogram.quantile) == [50, 100, 150, 968, 1_000])
        #expect(self.histogram([.max]).quantile(0.5) == 1_000)
        #expect(self.histogram([]).quantile(0.5) == nil)
    }

    @Test func `an earlier snapshot of the histogram can be subtracted`() {
        #expect(histogram([50, 150, 5_000]).since(histogram([50])) == histogram([150, 5_000]))
    }

    @Test func `the storage bounds ascend from half a microsecond to ten seconds`() {
        let bounds = DurationHistogram.storageBounds
        #expect(bounds.prefix(9) == [500, 700, 1_000, 1_500, 2_000, 3_000, 5_000, 7_000, 10_000])
        #expect(bounds.suffix(2) == [7_000_000_000, 10_000_000_000])
        #expect(bounds.count == 45 && bounds == Set(bounds).sorted())
    }
}
