/// The arguments that SCAN, HSCAN, SSCAN and ZSCAN share.
struct ScanOptions {
    /// The maximum COUNT. The option is only a hint, so a larger value is clamped.
    private static let maximumCount: Int64 = 10_000

    /// The position at which the previous call stopped; `nil` at the start of an iteration.
    let position: Bytes?
    private(set) var pattern: Glob?
    private(set) var count = 10
    private(set) var type: String?
    /// The encoded database and key, with which each position of this iteration starts.
    private let positionPrefix: Bytes
    private let budget: RequestBudget

    /// Parses the arguments.
    /// - Parameters:
    ///   - arguments: the cursor and the options.
    ///   - key: the collection's key, or `nil` for SCAN. Only SCAN accepts TYPE.
    init(_ arguments: ArraySlice<Bytes>, key: Bytes?, _ context: CommandContext) throws {
        guard let cursor = arguments.first.flatMap({ UInt64($0.text) }) else { throw CommandError("invalid cursor") }
        // Tag each position with its database and key, so that a cursor of another iteration cannot make this iteration
        // skip elements.
        var positionPrefix: Bytes = [UInt8(context.database), key == nil ? 0 : 1]
        positionPrefix.appendLengthPrefixed(key ?? [])
        let stored = context.environment.cursors.position(of: cursor)
        position = stored.flatMap { $0.starts(with: positionPrefix) ? Array($0.dropFirst(positionPrefix.count)) : nil }
        self.positionPrefix = positionPrefix
        budget = context.budget
        var remaining = arguments.dropFirst()
        while let option = remaining.popFirst() {
            guard let value = remaining.popFirst() else { throw CommandError.syntax }
            switch option.keyword {
            case "match": pattern = Glob(value)
            case "type" where key == nil: type = value.keyword
            case "count":
                let number = try value.integer()
                guard number >= 1 else { throw CommandError.syntax }
                count = Int(min(number, Self.maximumCount))
            default: throw CommandError.syntax
            }
        }
    }

    func matches(_ name: Bytes) throws -> Bool { try pattern?.matches(name, within: budget) ?? true }

    /// Builds the reply, which consists of the next cursor and the items.
    /// - Parameter next: the position at which the next call continues; `nil` at the end of the iteration.
    func reply(_ items: [Reply], next: Bytes?, _ context: CommandContext) -> Reply {
        .array([
            .text(String(context.environment.cursors.cursor(for: next.map { positionPrefix + $0 }))), .array(items),
        ])
    }
}
