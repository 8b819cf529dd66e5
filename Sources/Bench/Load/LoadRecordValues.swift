/// The values that a load writes. Consecutive records cycle through a list of lengths.
package struct LoadRecordValues: Sendable {
    let lengths: [Int]
    /// Values of the greatest length. A record with a shorter value gets a prefix.
    private let variants: [[UInt8]]

    /// - Parameter lengths: must not be empty.
    package init(lengths: [Int], seed: UInt64) {
        self.lengths = lengths
        variants = LoadValues.make(valueBytes: lengths.reduce(1, max), seed: seed)
    }

    /// - Parameter choose: selects the content. It returns a number below its argument.
    package func value(of recordNumber: Int, choose: (Int) -> Int) -> ArraySlice<UInt8> {
        variants[choose(variants.count)].prefix(lengths[recordNumber % lengths.count])
    }
}
