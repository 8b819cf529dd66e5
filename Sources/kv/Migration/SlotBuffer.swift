import KVProtocols

/// Buffers the entries of an import, grouped by slot. Each slot's entries are packed into a linked list of blocks
/// within one allocation, so that memory use does not depend on the allocator's overhead or fragmentation.
struct SlotBuffer {
    /// The linked list of blocks that holds one slot's entries.
    private struct Chain {
        var firstBlock = 0
        var lastBlock = 0
        var byteCount = 0
        var entryCount = 0
    }

    /// Precedes each entry. `key` and `value` are lengths in bytes.
    private typealias Header = (expiresAt: UInt64, key: UInt16, value: UInt16)

    static let maximumEntrySize = 32 << 10
    private static let capacityBytes = 28 << 20
    private static let blockSize = 256

    private var storage: [UInt8] = []
    /// For each block, the index of the next block in its chain.
    private var nextBlocks: [Int] = []
    private var freeBlocks: [Int] = []
    private var chains = [Chain](repeating: Chain(), count: Slot.count)

    init() { storage.reserveCapacity(Self.capacityBytes + 2 * Self.maximumEntrySize) }

    var isFull: Bool { storage.count - freeBlocks.count * Self.blockSize >= Self.capacityBytes }

    /// Whether the slot has enough entries to be sent as one transaction. The thresholds keep the entries within a
    /// transaction's limits of 128 keys and 1 MiB.
    func hasFullBatch(_ slot: Int) -> Bool { chains[slot].entryCount >= 128 || chains[slot].byteCount >= 128 << 10 }

    mutating func add(_ entry: ImportEntry, to slot: Int) {
        let header: Header = (entry.expiresAt, UInt16(entry.key.bytes.count), UInt16(entry.value.count))
        var remaining = (withUnsafeBytes(of: header) { Array($0) } + entry.key.bytes + entry.value)[...]
        var chain = chains[slot]
        while !remaining.isEmpty {
            let used = chain.byteCount % Self.blockSize
            if used == 0 {
                let block = allocateBlock()
                if chain.byteCount == 0 { chain.firstBlock = block } else { nextBlocks[chain.lastBlock] = block }
                chain.lastBlock = block
            }
            let part = remaining.prefix(Self.blockSize - used)
            let start = chain.lastBlock * Self.blockSize + used
            storage.replaceSubrange(start..<start + part.count, with: part)
            chain.byteCount += part.count
            remaining = remaining.dropFirst(part.count)
        }
        chain.entryCount += 1
        chains[slot] = chain
    }

    /// Removes the slot's entries and returns them in their original order.
    mutating func take(_ slot: Int) -> [ImportEntry] {
        let chain = chains[slot]
        chains[slot] = Chain()
        var bytes: [UInt8] = []
        var block = chain.firstBlock
        while bytes.count < chain.byteCount {
            bytes += storage[(block * Self.blockSize)...].prefix(Self.blockSize)
            freeBlocks.append(block)
            block = nextBlocks[block]
        }
        var offset = 0
        return (0..<chain.entryCount).map { _ in
            let header = bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: Header.self) }
            let keyStart = offset + MemoryLayout<Header>.size
            let valueStart = keyStart + Int(header.key)
            offset = valueStart + Int(header.value)
            return ImportEntry(
                key: Key(unchecked: Array(bytes[keyStart..<valueStart])), value: Array(bytes[valueStart..<offset]),
                expiresAt: header.expiresAt)
        }
    }

    private mutating func allocateBlock() -> Int {
        if let block = freeBlocks.popLast() { return block }
        storage += [UInt8](repeating: 0, count: Self.blockSize)
        nextBlocks.append(0)
        return nextBlocks.count - 1
    }
}
