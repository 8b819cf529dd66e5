/// The median and the range of a set of values.
package struct BenchSpread: Hashable, Sendable {
    package let median: Double
    package let lowest: Double
    package let highest: Double

    /// All fields are zero if there are no values.
    package init(_ values: [Double]) {
        let sorted = values.sorted()
        guard let first = sorted.first, let last = sorted.last else {
            median = 0
            lowest = 0
            highest = 0
            return
        }
        let middle = sorted.count / 2
        median = sorted.count % 2 == 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2
        lowest = first
        highest = last
    }
}
