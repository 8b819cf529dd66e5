/// Counts of durations in fixed buckets, as in a Prometheus histogram. All durations are in nanoseconds.
package struct DurationHistogram: Hashable, Sendable {
    /// The bucket bounds for storage latencies: from 0.5 µs to 10 s, with six buckets for each power of ten.
    package static let storageBounds: [UInt64] = {
        var bounds: [UInt64] = [500, 700]
        for unit: UInt64 in [100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000] {
            for factor: UInt64 in [10, 15, 20, 30, 50, 70] { bounds.append(factor * unit) }
        }
        bounds.append(10_000_000_000)
        return bounds
    }()

    /// The inclusive upper bound of each bucket except the last, in ascending order.
    package let bounds: [UInt64]
    /// The count for each bound, followed by the count of longer durations. Not cumulative.
    package private(set) var buckets: [UInt64]
    /// The sum of all durations. It wraps after 584 years.
    package private(set) var sum: UInt64 = 0

    package init(bounds: [UInt64] = storageBounds) {
        self.bounds = bounds
        buckets = [UInt64](repeating: 0, count: bounds.count + 1)
    }

    /// The number of recorded durations. O(buckets).
    package var count: UInt64 { buckets.reduce(0, &+) }

    /// Adds a duration. O(log buckets). Allocates only on the first call after the histogram was copied.
    package mutating func record(_ nanoseconds: UInt64) {
        var (low, high) = (0, bounds.count)
        while low < high {
            let middle = (low + high) / 2
            if nanoseconds <= bounds[middle] { high = middle } else { low = middle + 1 }
        }
        buckets[low] &+= 1
        sum &+= nanoseconds
    }

    /// The durations that were recorded after `earlier`, which must be an earlier copy of this histogram.
    package func since(_ earlier: DurationHistogram) -> DurationHistogram {
        var difference = self
        for (index, count) in zip(buckets.indices, earlier.buckets) { difference.buckets[index] &-= count }
        difference.sum &-= earlier.sum
        return difference
    }

    /// Estimates a quantile, where `fraction` is above 0 and at most 1. Like Prometheus' `histogram_quantile`, it
    /// interpolates within a bucket and never exceeds the last bound. `nil` if the histogram is empty.
    package func quantile(_ fraction: Double) -> UInt64? {
        let rank = fraction * Double(count)
        var cumulativeCount = 0.0
        for (index, bucketCount) in buckets.enumerated() where bucketCount > 0 {
            defer { cumulativeCount += Double(bucketCount) }
            guard cumulativeCount + Double(bucketCount) >= rank else { continue }
            guard index < bounds.count else { return bounds.last }
            let lower = index == 0 ? 0 : bounds[index - 1]
            return lower
                + UInt64((Double(bounds[index] - lower) * (rank - cumulativeCount) / Double(bucketCount)).rounded())
        }
        return nil
    }
}
