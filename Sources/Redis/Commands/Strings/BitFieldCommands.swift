/// BITFIELD and BITFIELD_RO.
enum BitFieldCommands {
    /// In a handler, `$0` is the arguments, starting with the command's name, and `$1` is the `CommandContext`.
    static let all = [
        Command("bitfield", -2, .write, keys: .one) { try run(parseOperations(in: $0, $1), on: $0[1], $1) },
        Command("bitfield_ro", -2, keys: .one) { arguments, context in
            let operations = try parseOperations(in: arguments, context)
            guard operations.allSatisfy({ $0.action == .get }) else {
                throw CommandError("BITFIELD_RO only supports the GET subcommand")
            }
            return try run(operations, on: arguments[1], context)
        },
    ]

    private enum Action: String {
        case get, set
        case increment = "incrby"
    }

    private struct Operation {
        let action: Action
        let field: BitField
        let operand: Int64
        let overflow: BitField.Overflow

        /// The value that the operation stores; `nil` if it only reads, or fails.
        func result(from old: Int128) -> Int128? {
            switch action {
            case .get: nil
            case .increment: field.fitting(old + Int128(operand), overflow)
            // As in Redis, a negative value is too large for an unsigned field, not too small.
            case .set: field.fitting(field.isSigned ? Int128(operand) : Int128(UInt64(bitPattern: operand)), overflow)
            }
        }
    }

    private static func parseOperations(in arguments: [Bytes], _ context: CommandContext) throws -> [Operation] {
        var (remaining, overflow, operations) = (arguments.dropFirst(2), BitField.Overflow.wrap, [Operation]())
        while let name = remaining.popFirst()?.keyword {
            try context.budget.spend(Work.edit)
            if name == "overflow", let mode = remaining.popFirst()?.keyword {
                guard let parsedMode = BitField.Overflow(rawValue: mode) else {
                    throw CommandError("Invalid OVERFLOW type specified")
                }
                overflow = parsedMode
                continue
            }
            guard let action = Action(rawValue: name), remaining.count >= (action == .get ? 2 : 3) else {
                throw CommandError.syntax
            }
            let field = try BitField(type: remaining.removeFirst(), position: remaining.removeFirst())
            let operand = action == .get ? 0 : try remaining.removeFirst().integer()
            operations.append(Operation(action: action, field: field, operand: operand, overflow: overflow))
        }
        return operations
    }

    private static func run(_ operations: [Operation], on key: Bytes, _ context: CommandContext) throws -> Reply {
        var entry = try context.get(key, as: .string) ?? Entry(payload: [])
        // As in Redis, the string grows even for a write that fails.
        let length = operations.lazy.filter { $0.action != .get }.map(\.field.byteRange.upperBound).max() ?? 0
        let grows = length > entry.payload.count
        if grows { try context.keyspace.checkValueLength(length) }
        entry.payload.padWithZeros(to: length)
        var isChanged = false
        let replies = operations.map { operation -> Reply in
            let old = operation.field.value(in: entry.payload)
            guard let new = operation.result(from: old) else {
                return operation.action == .get ? .integer(Int64(truncatingIfNeeded: old)) : .null
            }
            operation.field.store(new, in: &entry.payload)
            isChanged = isChanged || grows || new != old
            return .integer(Int64(truncatingIfNeeded: operation.action == .set ? old : new))
        }
        if isChanged || grows { try context.put(key, entry) }
        if isChanged { context.notify(.string, "setbit", key) }
        return .array(replies)
    }
}
