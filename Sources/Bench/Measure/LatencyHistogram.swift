/// A histogram of durations. Each power of two is divided into 128 equal buckets, so a bucket is narrower than 1% of
/// the values that it holds.
///
/// The layout is that of HDR histograms, and has a constant size of 36 KiB. Durations below 256 ns are exact, and those
/// of up to 73 minutes have a relative error below 1/128. Longer durations are counted in the last bucket, but
/// `maximum` stays exact.
package struct LatencyHistogram: Sendable, Hashable {
    /// The base-2 logarithm of the number of buckets for each power of two.
    private static let precisionBits = 7
    private static let limitNanoseconds: UInt64 = 1 << 42

    private var buckets = [UInt64](
        repeating: 0, count: LatencyHistogram.bucketIndex(LatencyHistogram.limitNanoseconds - 1) + 1)
    package private(set) var count: UInt64 = 0
    /// The longest duration in nanoseconds, exact; 0 when nothing was recorded.
    package private(set) var maximum: UInt64 = 0

    package init() {}

    /// Records that `count` operations took `nanoseconds` each. O(1), no allocation.
    package mutating func record(_ nanoseconds: UInt64, count added: Int = 1) {
        buckets[LatencyHistogram.bucketIndex(min(nanoseconds, LatencyHistogram.limitNanoseconds - 1))] += UInt64(added)
        count += UInt64(added)
        maximum = max(maximum, nanoseconds)
    }

    package mutating func add(_ other: LatencyHistogram) {
        for index in buckets.indices { buckets[index] += other.buckets[index] }
        count += other.count
        maximum = max(maximum, other.maximum)
    }

    /// The `fraction` quantile (0 to 1) of the durations, in nanoseconds. The result is at most 0.8% above the exact
    /// value, and 0 if nothing was recorded.
    package func percentile(_ fraction: Double) -> UInt64 {
        guard count > 0 else { return 0 }
        let targetRank = max(1, UInt64((fraction * Double(count)).rounded(.up)))
        var cumulativeCount: UInt64 = 0
        for (index, countInBucket) in buckets.enumerated() where countInBucket > 0 {
            cumulativeCount += countInBucket
            if cumulativeCount >= targetRank { return min(LatencyHistogram.upperBound(ofBucket: index), maximum) }
        }
        return maximum
    }

    /// The index of a value's bucket. Values below 256 have buckets of width 1. Above that, each power of two has its
    /// own 128 buckets.
    private static func bucketIndex(_ value: UInt64) -> Int {
        guard value >= 2 << precisionBits else { return Int(value) }
        let shift = UInt64.bitWidth - 1 - value.leadingZeroBitCount - precisionBits
        return shift << precisionBits + Int(value >> UInt64(shift))
    }

    private static func upperBound(ofBucket index: Int) -> UInt64 {
        guard index >= 2 << precisionBits else { return UInt64(index) }
        let shift = index >> precisionBits - 1
        let lowest = UInt64(index - shift << precisionBits) << UInt64(shift)
        return lowest + (1 << UInt64(shift)) - 1
    }
}
