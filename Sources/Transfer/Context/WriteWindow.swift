import KVProtocols

/// Collects enough writes to give every partition a long batch, in bounded memory.
struct WriteWindow<Item> {
    fileprivate static var maximumCount: Int { 16_384 }
    private static var maximumBytes: Int { 8 << 20 }

    private var items: [Item] = []
    private var byteCount: Int = 0

    var isFull: Bool { items.count >= Self.maximumCount || byteCount >= Self.maximumBytes }

    mutating func add(_ item: Item, bytes: Int) {
        items.append(item)
        byteCount += bytes
    }

    mutating func take() -> [Item] {
        byteCount = 0
        return exchange(&items, with: [])
    }
}

extension Array {
    /// Divides writes that are already in memory, so that progress can be reported between the parts.
    var writeWindows: [ArraySlice<Element>] {
        let length: Int = WriteWindow<Element>.maximumCount
        return stride(from: 0, to: count, by: length).map { self[$0...].prefix(length) }
    }
}
