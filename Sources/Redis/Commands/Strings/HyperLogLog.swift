/// A HyperLogLog in the string format of Redis, so that values can be copied to and from Redis.
///
/// The header is `HYLL`, the encoding, three unused bytes, and a cached count in little-endian order. The count's top
/// bit marks it as stale. A dense value continues with 16,384 registers of six bits, lowest bits first. For a sparse
/// value, see `SparseRegisters`.
struct HyperLogLog {
    static let registerCount: Int = 1 << indexBits
    static let corruptionError: CommandError = CommandError(code: "INVALIDOBJ", "Corrupted HLL object detected")

    private static let indexBits: Int = 14
    private static let headerBytes: Int = 16
    private static let denseBytes: Int = registerCount * 6 / 8
    /// The maximum size of a sparse value: the default of Redis's `hll-sparse-max-bytes`.
    private static let maximumSparseBytes: Int = 3_000
    private static let magic: Bytes = Array("HYLL".utf8)

    private var header: Bytes = magic + [1] + Bytes(repeating: 0, count: 11)
    /// The sparse registers; `nil` once the value is dense.
    private var sparse: SparseRegisters? = SparseRegisters()
    private var dense: Bytes = []
    private let budget: RequestBudget

    init(budget: RequestBudget) { self.budget = budget }

    /// Decodes a stored string.
    /// - Throws: `CommandError` unless the string is a valid HyperLogLog.
    init(_ stored: Bytes, budget: RequestBudget) throws {
        try Self.checkHeader(of: stored)
        header = Array(stored.prefix(Self.headerBytes))
        self.budget = budget
        let body: ArraySlice<UInt8> = stored.dropFirst(Self.headerBytes)
        if stored[4] == 0 {
            try budget.spend(Work.copying(body.count))
            sparse = nil
            dense = Array(body)
        } else {
            try budget.spend(SparseRegisters.work(bytes: min(body.count, 2 * Self.registerCount)))
            sparse = try SparseRegisters(body)
        }
    }

    /// The count that Redis has cached in the header; `nil` if it is stale.
    static func cachedCount(in stored: Bytes) throws -> Int64? {
        try checkHeader(of: stored)
        let count: Int64 = stored[8..<headerBytes].reversed().reduce(0) { $0 << 8 | Int64($1) }
        return count < 0 ? nil : count
    }

    private static func checkHeader(of stored: Bytes) throws {
        guard stored.count >= headerBytes, stored.starts(with: magic),
            stored[4] == 1 || stored[4] == 0 && stored.count == headerBytes + denseBytes
        else { throw CommandError(code: "WRONGTYPE", "Key is not a valid HyperLogLog string value.") }
    }

    /// The string to store, with its cached count marked as stale.
    mutating func encoded() throws -> Bytes {
        var body: Bytes? = sparse?.encoded
        try budget.spend(SparseRegisters.work(bytes: body?.count ?? 0))
        if Self.headerBytes + (body?.count ?? 0) > Self.maximumSparseBytes { body = nil }
        if body == nil { try makeDense() }
        (header[4], header[15]) = (body == nil ? 0 : 1, header[15] | 0x80)
        return header + (body ?? dense)
    }

    /// Adds an element, and returns whether a register changed.
    mutating func add(_ element: Bytes) throws -> Bool {
        try budget.spend(Work.lookup + element.count)
        let hash: UInt64 = MurmurHash.hash(element, seed: 0xADC8_3B19)
        let zeros: Int = min((hash >> Self.indexBits).trailingZeroBitCount, 64 - Self.indexBits)
        return try raiseRegister(Int(hash % UInt64(Self.registerCount)), to: UInt8(zeros + 1))
    }

    mutating func merge(_ other: HyperLogLog) throws {
        if let registers = other.sparse?.registers {
            try budget.spend(registers.count * Work.lookup)
            for register in registers { try raiseRegister(Int(register.index), to: register.value) }
        } else {
            try makeDense()
            try budget.spend(6 * Self.registerCount)
            for index in 0..<Self.registerCount { raiseDenseRegister(index, to: other.denseRegister(index)) }
        }
    }

    func count() throws -> Int64 {
        var histogram: [Int] = Array(repeating: 0, count: 64)
        if let registers = sparse?.registers {
            histogram[0] = Self.registerCount - registers.count
            for register in registers { histogram[Int(register.value)] += 1 }
        } else {
            try budget.spend(3 * Self.registerCount)
            for index in 0..<Self.registerCount { histogram[Int(denseRegister(index))] += 1 }
        }
        return CardinalityEstimate.count(
            histogram: histogram[...(65 - Self.indexBits)], registerCount: Self.registerCount)
    }

    @discardableResult
    private mutating func raiseRegister(_ index: Int, to value: UInt8) throws -> Bool {
        // Adjacent registers rarely have the same value, so each nonzero register takes at least one byte in the sparse
        // encoding. More than `maximumSparseBytes` of them would therefore exceed the size limit.
        if value > SparseRegisters.maximumValue || sparse?.registers.count ?? 0 > Self.maximumSparseBytes {
            try makeDense()
        }
        return sparse?.raise(index, to: value) ?? raiseDenseRegister(index, to: value)
    }

    private mutating func makeDense() throws {
        guard let registers = sparse.take()?.registers else { return }
        try budget.spend(Work.copying(Self.denseBytes) + registers.count * Work.step)
        dense = Bytes(repeating: 0, count: Self.denseBytes)
        for register in registers { raiseDenseRegister(Int(register.index), to: register.value) }
    }

    private func denseRegister(_ index: Int) -> UInt8 {
        let (byte, shift): (Int, UInt8) = (index * 6 / 8, UInt8(truncatingIfNeeded: (index * 6) & 7))
        return (dense[byte] &>> shift | (shift > 2 ? dense[byte + 1] &<< (8 - shift) : 0)) & 63
    }

    @discardableResult
    private mutating func raiseDenseRegister(_ index: Int, to value: UInt8) -> Bool {
        let old: UInt8 = denseRegister(index)
        guard value > old else { return false }
        let (byte, shift): (Int, UInt8) = (index * 6 / 8, UInt8(truncatingIfNeeded: (index * 6) & 7))
        dense[byte] ^= (old ^ value) &<< shift
        if shift > 2 { dense[byte + 1] ^= (old ^ value) &>> (8 - shift) }
        return true
    }
}
