#if arch(x86_64)
import CChecksum
#endif

/// An incremental CRC-32C (Castagnoli, reflected polynomial 0x82F63B78). Call `update` with each piece in order, then
/// read `value`.
///
/// CPUs with a CRC instruction (x86-64 with SSE 4.2) reach about 20 GB/s on long input, and more than twice that with
/// 512-bit carry-less multiplication. Other CPUs use lookup tables, eight bytes per step ("slicing by 8", Kounavis and
/// Berry, ISCC 2005), at about 1 GB/s.
public struct CRC32C: Sendable {
    private var state: UInt32 = 0xFFFF_FFFF

    public init() {}

    public var value: UInt32 { ~state }

    public mutating func update(_ bytes: [UInt8]) {
        bytes.withUnsafeBytes { update($0) }
    }

    public mutating func update(_ number: UInt64) {
        withUnsafeBytes(of: number.littleEndian) { update($0) }
    }

    public mutating func update(_ bytes: UnsafeRawBufferPointer) {
        #if arch(x86_64)
        if bytes.count >= CRC32C.minimumFoldLength, CRC32C.supportsFolding, let start = bytes.baseAddress {
            state = kv_crc32c_fold(state, start.assumingMemoryBound(to: UInt8.self), nil, bytes.count)
            return
        }
        #endif
        state = CRC32C.updateInLanes(state, bytes)
    }

    /// Copies `bytes` to `target`, which must be large enough, and adds the copied bytes to the checksum. Compared with
    /// a copy followed by `update`, this saves at most the time that it takes to read the copy again.
    public mutating func copy(_ bytes: UnsafeRawBufferPointer, to target: UnsafeMutableRawBufferPointer) {
        precondition(target.count >= bytes.count, "the buffer is too small for \(bytes.count) bytes")
        #if arch(x86_64)
        if bytes.count >= CRC32C.minimumFoldLength, CRC32C.supportsFolding, let start = bytes.baseAddress,
            let destination = target.baseAddress
        {
            let source = start.assumingMemoryBound(to: UInt8.self)
            state = kv_crc32c_fold(state, source, destination.assumingMemoryBound(to: UInt8.self), bytes.count)
            return
        }
        #endif
        var copiedBytes = 0
        while copiedBytes < bytes.count {
            let end = min(copiedBytes + CRC32C.copyChunkBytes, bytes.count)
            let part = UnsafeMutableRawBufferPointer(rebasing: target[copiedBytes..<end])
            part.copyMemory(from: UnsafeRawBufferPointer(rebasing: bytes[copiedBytes..<end]))
            state = CRC32C.updateInLanes(state, UnsafeRawBufferPointer(part))
            copiedBytes = end
        }
    }

    /// A chunk size at which source and copy together fit in the L1 cache of any CPU.
    private static let copyChunkBytes = 12 << 10

    public static func checksum(_ bytes: [UInt8]) -> UInt32 {
        var crc = CRC32C()
        crc.update(bytes)
        return crc.value
    }

    // MARK: Hardware implementation

    /// Updates the state with the CRC instruction, which processes several sections of the input (lanes) in parallel.
    /// Falls back to tables if the CPU lacks the instruction.
    static func updateInLanes(_ state: UInt32, _ bytes: UnsafeRawBufferPointer) -> UInt32 {
        #if arch(x86_64)
        if let tables = CRC32C.laneTables {
            guard let start = bytes.baseAddress else { return state }
            let pointer = start.assumingMemoryBound(to: UInt8.self)
            return tables.withUnsafeBufferPointer { kv_crc32c(state, pointer, bytes.count, $0.baseAddress) }
        }
        #endif
        return updateWithTables(state, bytes)
    }

    #if arch(x86_64)
    private static let supportsFolding = kv_crc32c_folds() != 0
    /// The minimum input length for folding, the method that uses carry-less multiplication. On shorter input, the CRC
    /// instruction is just as fast. `kv_crc32c_fold` requires at least 64 bytes.
    private static let minimumFoldLength = 128

    /// The tables that combine the CRCs of parallel lanes: four tables of 256 entries for long lanes, then four for
    /// short lanes. Table k gives the contribution of byte k of a state to the state that results from processing one
    /// lane of zero bytes. `nil` if the CPU lacks the CRC instruction.
    private static let laneTables: [UInt32]? =
        kv_crc32c_exists() == 0
        ? nil
        : makeLaneTables(laneLength: Int(KV_CRC32C_LONG_LANE)) + makeLaneTables(laneLength: Int(KV_CRC32C_SHORT_LANE))

    private static func makeLaneTables(laneLength: Int) -> [UInt32] {
        let zeros = [UInt8](repeating: 0, count: laneLength)
        let stateAfterZerosByBit: [UInt32] = (0..<32).map { bit in
            zeros.withUnsafeBytes { updateWithTables(1 << UInt32(bit), $0) }
        }
        return (0..<4 * 256).map { index in
            (0..<8).reduce(0) { index >> $1 & 1 != 0 ? $0 ^ stateAfterZerosByBit[index / 256 * 8 + $1] : $0 }
        }
    }
    #endif

    // MARK: Table implementation

    /// Updates the state with lookup tables. On every machine, the result equals that of the CRC instruction.
    static func updateWithTables(_ state: UInt32, _ bytes: UnsafeRawBufferPointer) -> UInt32 {
        tables.withUnsafeBufferPointer { tables in
            var crc = state
            var offset = 0
            while bytes.count - offset >= 8 {
                let word = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
                crc = updateWithWord(crc, word, tables)
                offset += 8
            }
            while offset < bytes.count {
                crc = tables[Int((crc ^ UInt32(bytes[offset])) & 0xFF)] ^ crc >> 8
                offset += 1
            }
            return crc
        }
    }

    @inline(__always)
    private static func updateWithWord(_ crc: UInt32, _ word: UInt64, _ tables: UnsafeBufferPointer<UInt32>) -> UInt32 {
        let mixed = word ^ UInt64(crc)
        var result: UInt32 = 0
        for byteIndex in 0..<8 {
            let byte = Int(truncatingIfNeeded: mixed >> (UInt64(byteIndex) * 8)) & 0xFF
            result ^= tables[(7 - byteIndex) << 8 | byte]
        }
        return result
    }

    /// Eight consecutive tables of 256 entries. Table k gives the effect of a byte that is followed by k more bytes.
    private static let tables: [UInt32] = {
        var tables = [UInt32](repeating: 0, count: 8 * 256)
        for index in 0..<256 {
            var crc = UInt32(index)
            for _ in 0..<8 { crc = crc & 1 != 0 ? crc >> 1 ^ 0x82F6_3B78 : crc >> 1 }
            tables[index] = crc
        }
        for index in 256..<(8 * 256) {
            let previous = tables[index - 256]
            tables[index] = tables[Int(previous & 0xFF)] ^ previous >> 8
        }
        return tables
    }()
}
