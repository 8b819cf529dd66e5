/// Commands that treat a string as bits. Bit 0 is the most significant bit of the first byte.
enum BitCommands {
    static let all = [
        Command("setbit", 4, .write, keys: .one, setBit),
        Command("getbit", 3, keys: .one, getBit),
        Command("bitcount", -2, keys: .one, countBits),
        Command("bitpos", -3, keys: .one, findBit),
        Command("bitop", -4, [.write, .longRunning], keys: .range(first: 2, last: -1), combine),
    ]

    private static func setBit(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let (index, mask) = try parseBitLocation(arguments[2])
        guard let bit = arguments[3].asInteger, bit == 0 || bit == 1 else {
            throw CommandError("bit is not an integer or out of range")
        }
        var entry = try context.get(arguments[1], as: .string) ?? Entry(payload: [])
        let wasSet = index < entry.payload.count && entry.payload[index] & mask != 0
        if index >= entry.payload.count || wasSet != (bit == 1) {
            try context.keyspace.checkValueLength(index + 1)
            entry.payload.padWithZeros(to: index + 1)
            if wasSet != (bit == 1) { entry.payload[index] ^= mask }
            try context.put(arguments[1], entry, event: "setbit")
        }
        return .integer(wasSet ? 1 : 0)
    }

    private static func getBit(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let (index, mask) = try parseBitLocation(arguments[2])
        let value = try context.get(arguments[1], as: .string)?.payload ?? []
        return .integer(index < value.count && value[index] & mask != 0 ? 1 : 0)
    }

    private static func countBits(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        guard let value = try context.get(arguments[1], as: .string)?.payload else { return .integer(0) }
        var bits = 0..<8 * value.count
        if arguments.count > 2 {
            guard (4...5).contains(arguments.count) else { throw CommandError.syntax }
            let (start, end) = (try arguments[2].integer(), try arguments[3].integer())
            if start < 0, start > end { return .integer(0) }
            bits = bitRange(from: start, through: end, unit: try parseUnit(arguments.dropFirst(4).first), in: value)
        }
        try context.budget.spend(Work.bytewiseLoop(byteRange(of: bits).count))
        return .count(byteRange(of: bits).reduce(0) { $0 + (value[$1] & mask(of: bits, at: $1)).nonzeroBitCount })
    }

    private static func findBit(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let bit = try arguments[2].integer()
        guard bit == 0 || bit == 1 else { throw CommandError("The bit argument must be 1 or 0.") }
        guard let value = try context.get(arguments[1], as: .string)?.payload else { return .integer(-bit) }
        guard arguments.count <= 6 else { throw CommandError.syntax }
        let start = try arguments.dropFirst(3).first?.integer() ?? 0
        let unit = try parseUnit(arguments.dropFirst(5).first)
        let end = try arguments.dropFirst(4).first?.integer()
        let bits = bitRange(from: start, through: end ?? -1, unit: unit, in: value)
        for index in byteRange(of: bits) {
            // The bit is often near the start, so the whole range is not charged in advance.
            if index.isMultiple(of: 1_024) { try context.budget.spend(Work.bytewiseLoop(1_024)) }
            let found = (bit == 1 ? value[index] : ~value[index]) & mask(of: bits, at: index)
            if found != 0 { return .count(8 * index + found.leadingZeroBitCount) }
        }
        // Without an explicit end, the string is treated as padded with zeros.
        return .count(bit == 0 && end == nil && !bits.isEmpty ? bits.upperBound : -1)
    }

    private static func combine(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        let operation = arguments[1].keyword
        guard ["and", "or", "xor", "not"].contains(operation) else { throw CommandError.syntax }
        guard operation != "not" || arguments.count == 4 else {
            throw CommandError("BITOP NOT must be called with a single source key.")
        }
        var (result, combinedBytes) = (Bytes(), 0)
        for position in 3..<arguments.count {
            var source = try context.get(arguments[position], as: .string)?.payload ?? []
            // A source key that is listed several times counts towards the read limit only once, so that limit does not
            // bound the work.
            combinedBytes += max(source.count, result.count)
            guard combinedBytes <= context.limits.maximumReadBytes else {
                throw CommandAbort.overLimit("combines more than \(context.limits.maximumReadBytes) bytes")
            }
            try context.budget.spend(Work.bytewiseLoop(max(source.count, result.count)))
            source.padWithZeros(to: result.count)
            result.padWithZeros(to: source.count)
            switch operation {
            case "not": result = source.map { ~$0 }
            case "and" where position > 3: for index in source.indices { result[index] &= source[index] }
            case "xor": for index in source.indices { result[index] ^= source[index] }
            default: for index in source.indices { result[index] |= source[index] }
            }
        }
        if result.isEmpty {
            try context.delete(arguments[2])
        } else {
            try context.put(arguments[2], Entry(payload: result), event: "set")
        }
        return .count(result.count)
    }

    // MARK: Offsets and ranges

    /// Parses an offset, and returns it in bits.
    /// - Parameter unit: the size of the argument's unit in bits.
    static func parseOffset(_ argument: Bytes, unit: Int = 1) throws -> Int {
        guard let count = argument.asInteger, (0...Int64(UInt32.max) / Int64(unit)).contains(count) else {
            throw CommandError("bit offset is not an integer or out of range")
        }
        return Int(count) * unit
    }

    private static func parseBitLocation(_ argument: Bytes) throws -> (index: Int, mask: UInt8) {
        let offset = try parseOffset(argument)
        return (offset / 8, 0x80 >> UInt8(offset % 8))
    }

    /// Parses the BYTE or BIT option, and returns the size of that unit in bits.
    private static func parseUnit(_ argument: Bytes?) throws -> Int {
        switch argument?.keyword {
        case nil, "byte": 8
        case "bit": 1
        default: throw CommandError.syntax
        }
    }

    private static func bitRange(from start: Int64, through end: Int64, unit: Int, in value: Bytes) -> Range<Int> {
        let range = SubstringCommands.range(from: start, through: end, length: 8 * value.count / unit)
        return range.lowerBound * unit..<range.upperBound * unit
    }

    private static func byteRange(of bits: Range<Int>) -> Range<Int> { bits.lowerBound / 8..<(bits.upperBound + 7) / 8 }

    /// The bits of the byte at `index` that are in the range.
    private static func mask(of bits: Range<Int>, at index: Int) -> UInt8 {
        (0xFF >> max(bits.lowerBound - 8 * index, 0)) & (0xFF << max(8 * index + 8 - bits.upperBound, 0))
    }
}
