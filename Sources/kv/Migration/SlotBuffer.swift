import KVProtocols

/// Buffers the entries of an import, grouped by slot. Each slot's entries are packed into a linked list of blocks
/// within one allocation, so that memory use does not depend on the allocator's overhead or fragmentation.
struct SlotBuffer {
    private struct Chain {
        var first = 0
        var last = 0
        var bytes = 0
        var entries = 0
    }

    private typealias Header = (expiresAt: UInt64, key: UInt16, value: UInt16)

    static let maximumEntrySize = 32 << 10
    private static let capacity = 28 << 20
    private static let blockSize = 256

    private var storage: [UInt8] = []
    private var successors: [Int] = []
    private var free: [Int] = []
    private var chains = [Chain](repeating: Chain(), count: Slot.count)

    init() { storage.reserveCapacity(Self.capacity + 2 * Self.maximumEntrySize) }

    var isFull: Bool { storage.count - free.count * Self.blockSize >= Self.capacity }

    /// Whether the slot has enough entries to be flushed as one transaction. A transaction is limited to 128 keys and 1
    /// MiB.
    func isFull(_ slot: Int) -> Bool { chains[slot].entries >= 128 || chains[slot].bytes >= 128 << 10 }

    mutating func add(_ entry: ImportEntry, to slot: Int) {
        let header: Header = (entry.expiresAt, UInt16(entry.key.bytes.count), UInt16(entry.value.count))
        var rest = (withUnsafeBytes(of: header) { Array($0) } + entry.key.bytes + entry.value)[...]
        var chain = chains[slot]
        while !rest.isEmpty {
            let used = chain.bytes % Self.blockSize
            if used == 0 {
                let block = allocate()
                if chain.bytes == 0 { chain.first = block } else { successors[chain.last] = block }
                chain.last = block
            }
            let part = rest.prefix(Self.blockSize - used)
            let start = chain.last * Self.blockSize + used
            storage.replaceSubrange(start..<start + part.count, with: part)
            chain.bytes += part.count
            rest = rest.dropFirst(part.count)
        }
        chain.entries += 1
        chains[slot] = chain
    }

    /// Removes the slot's entries and returns them in their original order.
    mutating func take(_ slot: Int) -> [ImportEntry] {
        let chain = chains[slot]
        chains[slot] = Chain()
        var bytes: [UInt8] = []
        var block = chain.first
        while bytes.count < chain.bytes {
            bytes += storage[(block * Self.blockSize)...].prefix(Self.blockSize)
            free.append(block)
            block = successors[block]
        }
        var offset = 0
        return (0..<chain.entries).map { _ in
            let header = bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: Header.self) }
            let key = offset + MemoryLayout<Header>.size
            let value = key + Int(header.key)
            offset = value + Int(header.value)
            return ImportEntry(
                key: Key(unchecked: Array(bytes[key..<value])), value: Array(bytes[value..<offset]),
                expiresAt: header.expiresAt)
        }
    }

    private mutating func allocate() -> Int {
        if let block = free.popLast() { return block }
        storage += [UInt8](repeating: 0, count: Self.blockSize)
        successors.append(0)
        return successors.count - 1
    }
}
