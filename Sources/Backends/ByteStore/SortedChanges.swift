/// Reduces a sequence of changes to the last change of each key, in key order. It copies keys and borrows values.
struct SortedChanges {
    private var keyBytes: [UInt8] = []
    /// The changes in the order they were added. `key` is a range of `keyBytes`, and a `nil` value deletes the key.
    private var changes: [(key: Range<Int>, value: UnsafeRawBufferPointer?)] = []

    mutating func add(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer?) {
        changes.append((keyBytes.count..<keyBytes.count + key.count, value))
        keyBytes.append(contentsOf: key)
    }

    func withSorted(_ body: ([(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer?)]) throws -> Void) rethrows {
        try keyBytes.withUnsafeBytes { keys in
            var sorted = changes.map { (key: UnsafeRawBufferPointer(rebasing: keys[$0.key]), value: $0.value) }
            // The sort is stable, so the changes of one key stay in their order.
            sorted.sort { StoredKey.compare($0.key, $1.key) < 0 }
            let lastChangeIndexes = sorted.indices.filter { index in
                index + 1 == sorted.count || StoredKey.compare(sorted[index].key, sorted[index + 1].key) != 0
            }
            try body(lastChangeIndexes.map { sorted[$0] })
        }
    }
}
