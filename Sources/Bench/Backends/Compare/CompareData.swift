import FoundationEssentials
import KVEssentials
package import KVProtocols
import KVMeasure

/// The keys and values that every backend of a comparison stores. There is at least one key.
package struct CompareData: Sendable {
    package static let defaultKeyCount = 20_000
    /// Below this number of keys, a backend's fixed overhead distorts the results.
    package static let minimumReliableKeyCount = 1000
    package static let maximumKeyCount = 5_000_000
    package static let maximumValueBytes = 16 << 20
    package static let maximumSizeCount = 100
    /// The limit in bytes on the keys and values that are sampled from a snapshot. It also limits the total size of
    /// generated values, unless a key count is given.
    package static let budgetBytes = 128 << 20

    let keys: BenchKeys
    let values: BenchValues

    /// Generates incompressible values, with an equal number of keys for each size.
    /// - Throws: `.invalid` for arguments outside the limits above.
    package init(sizes: [Int], keys keyCount: Int?) throws(StorageError) {
        guard 1...Self.maximumSizeCount ~= sizes.count, sizes.allSatisfy({ 0...Self.maximumValueBytes ~= $0 }) else {
            throw StorageError(.invalid, "--sizes takes 1 to \(Self.maximumSizeCount) sizes of 0 to 16MiB each")
        }
        let keysWithinBudget = Self.budgetBytes * sizes.count / max(1, sizes.reduce(0, +))
        let count = keyCount ?? min(Self.defaultKeyCount, max(sizes.count, keysWithinBudget))
        guard sizes.count...Self.maximumKeyCount ~= count else {
            throw StorageError(.invalid, "--keys must be \(sizes.count) to \(Self.maximumKeyCount)")
        }
        self.init(keys: BenchKeys(count: count), values: .random(sizes: sizes))
    }

    init(keys: BenchKeys, values: BenchValues) {
        self.keys = keys
        self.values = values
    }

    package var keyCount: Int { keys.keys.count }

    /// The total length of all keys and values.
    package var totalBytes: Int { (0..<keyCount).reduce(0) { $0 + entryBytes($1) } }

    /// The length of a key and its value.
    func entryBytes(_ index: Int) -> Int { keys.keys[index].bytes.count + values.length(index) }

    package var meanKeyLength: Int { keys.keys.reduce(0) { $0 + $1.bytes.count } / keyCount }

    /// Value lengths that each stand for an equal share of the keys.
    package var valueLengths: [Int] {
        if case .random(let sizes) = values { return sizes }
        return (0..<keyCount).map(values.length)
    }

    /// Returns the key at `index` and its initial value.
    package func entry(_ index: Int) -> (key: Key, value: [UInt8]) {
        (keys.keys[index], values.value(index, sequence: UInt64(index + 1)))
    }

    /// Writes the data to a file for the worker processes that run the comparison's steps. They would otherwise have to
    /// sample and sort the data again.
    ///
    /// The file holds the number of value sizes (0 for data sampled from a snapshot), the sizes, and then each key's
    /// length and bytes. In sampled data, each key is followed by the length and bytes of its value. Integers have 32
    /// bits.
    package func write(to path: String) throws {
        var file = Data()
        func append(_ number: Int) { withUnsafeBytes(of: UInt32(number)) { file.append(contentsOf: $0) } }
        func append(field: [UInt8]) {
            append(field.count)
            file.append(contentsOf: field)
        }
        if case .random(let sizes) = values { ([sizes.count] + sizes).forEach(append) } else { append(0) }
        for (index, key) in keys.keys.enumerated() {
            append(field: key.bytes)
            if case .sampled(let values) = values { append(field: values[index]) }
        }
        try file.write(to: URL(filePath: path))
    }

    /// Reads the file that `write` created.
    /// - Throws: `.damaged` if the file is truncated.
    package init(contentsOf path: String) throws {
        self = try Data(contentsOf: URL(filePath: path), options: .alwaysMapped).withUnsafeBytes { file in
            let truncated = StorageError(.damaged, "the comparison's data file is truncated", path: path)
            var offset = 0
            func take(_ length: Int) throws -> UnsafeRawBufferPointer {
                guard length <= file.count - offset else { throw truncated }
                offset += length
                return UnsafeRawBufferPointer(rebasing: file[offset - length..<offset])
            }
            func readInteger() throws -> Int { Int(try take(4).loadUnaligned(as: UInt32.self)) }
            var sizes: [Int] = []
            for _ in 0..<(try readInteger()) { sizes.append(try readInteger()) }
            var keys: [Key] = []
            var values: [[UInt8]] = []
            repeat {
                keys.append(Key(unchecked: Array(try take(readInteger()))))
                if sizes.isEmpty { values.append(Array(try take(readInteger()))) }
            } while offset < file.count
            return CompareData(
                keys: BenchKeys(sorted: keys), values: sizes.isEmpty ? .sampled(values) : .random(sizes: sizes))
        }
    }

    /// Describes the data in a phrase, such as "50,000 keys with random values of 100 B".
    package var summary: String {
        let keys = Wording.groupedDigits(Int64(keyCount)) + (keyCount == 1 ? " key" : " keys")
        switch values {
        case .random(let sizes):
            return "\(keys) with random values of \(Wording.list(sizes.map { Wording.bytes($0) }))"
        case .sampled(let values):
            let mean = values.reduce(0) { $0 + $1.count } / keyCount
            return "\(keys) from a snapshot, with values of \(Wording.bytes(mean)) on average"
        }
    }
}
