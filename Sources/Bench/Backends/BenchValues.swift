import KVMeasure

/// The values that a benchmark stores, looked up by the index of their key.
enum BenchValues: Sendable {
    /// Incompressible bytes. Consecutive keys cycle through `sizes`, which must not be empty.
    case random(sizes: [Int])
    /// One given value for each key. An overwrite stores the same value again under a new version.
    case sampled([[UInt8]])

    var maximumLength: Int {
        switch self {
        case .random(let sizes): sizes.max() ?? 0
        case .sampled(let values): values.lazy.map(\.count).max() ?? 0
        }
    }

    @inline(__always)
    func length(_ index: Int) -> Int {
        switch self {
        case .random(let sizes): sizes.count == 1 ? sizes[0] : sizes[index % sizes.count]
        case .sampled(let values): values[index].count
        }
    }

    /// Generates the value for the key at `index`, in the record with the sequence number `sequence`. The same
    /// arguments always give the same bytes.
    func value(_ index: Int, sequence: UInt64) -> [UInt8] {
        if case .sampled(let values) = self { return values[index] }
        let length = length(index)
        // The generator sets the lowest bit of its state, so only odd seeds are certain to differ.
        var random = BenchRandom(seed: sequence << 1 | 1)
        var bytes = [UInt8](repeating: 0, count: (length + 7) & ~7)
        bytes.withUnsafeMutableBytes { buffer in
            for offset in stride(from: 0, to: length, by: 8) {
                buffer.storeBytes(of: random.next(), toByteOffset: offset, as: UInt64.self)
            }
        }
        bytes.removeLast(bytes.count - length)
        return bytes
    }
}
