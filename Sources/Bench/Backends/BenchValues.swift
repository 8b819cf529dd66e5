import KVMeasure

/// The values of a store, by the index of their key.
enum BenchValues: Sendable {
    /// Incompressible bytes. The keys cycle through the sizes, of which there is at least one.
    case random(sizes: [Int])
    /// One value for each key. An overwrite stores it again under a new version.
    case sampled([[UInt8]])

    var longest: Int {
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

    /// Generates the value of record `number` for the key at `index`. The same arguments always give the same bytes.
    func value(_ index: Int, number: UInt64) -> [UInt8] {
        if case .sampled(let values) = self { return values[index] }
        let length = length(index)
        // The generator sets the lowest bit of its state, so only odd seeds are certain to differ.
        var random = BenchRandom(seed: number << 1 | 1)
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
