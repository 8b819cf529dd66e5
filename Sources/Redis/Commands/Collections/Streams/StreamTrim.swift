/// The trimming options of XADD and XTRIM.
struct StreamTrim {
    private enum Threshold {
        case maximumLength(Int)
        case minimumID(StreamID)
    }

    /// The size of the blocks that approximate trimming removes. It matches the size of the blocks in which Redis
    /// stores a stream, so that trimming retains about as many entries as in Redis.
    private static let blockSize = (entries: 100, bytes: 4_096)
    /// Limits how much one approximate trim removes, so that even a stream far over its threshold is trimmed within the
    /// command limits.
    private static let approximateLimit = (entries: 10_000, bytes: 2 << 20)

    private var threshold: Threshold?
    private var isApproximate = false
    private var limit: Int?

    /// Consumes the next option if it is a trimming option, and returns whether it was.
    mutating func parse(_ rest: inout ArraySlice<Bytes>) throws -> Bool {
        guard rest.count >= 2, let option = rest.first?.keyword, ["maxlen", "minid", "limit"].contains(option) else {
            return false
        }
        rest.removeFirst()
        guard option != "limit" else {
            limit = try Self.parseCount(rest.removeFirst(), of: "LIMIT")
            return true
        }
        guard threshold == nil else {
            throw CommandError("syntax error, MAXLEN and MINID options at the same time are not compatible")
        }
        if rest.count >= 2, rest.first == [UInt8(ascii: "~")] || rest.first == [UInt8(ascii: "=")] {
            isApproximate = rest.removeFirst() == [UInt8(ascii: "~")]
        }
        let value = rest.removeFirst()
        threshold =
            try option == "maxlen" ? .maximumLength(Self.parseCount(value, of: "MAXLEN")) : .minimumID(StreamID(value))
        return true
    }

    /// Throws if the combination of options is invalid.
    /// - Parameter requiresThreshold: whether MAXLEN or MINID must be present.
    func validate(requiresThreshold: Bool) throws {
        if threshold == nil, limit ?? 0 > 0 {
            throw CommandError("syntax error, LIMIT cannot be used without specifying a trimming strategy")
        }
        if threshold == nil, requiresThreshold {
            throw CommandError("syntax error, XTRIM must be called with a trimming strategy")
        }
        if limit != nil, !isApproximate {
            throw CommandError("syntax error, LIMIT cannot be used without the special ~ option")
        }
    }

    /// Trims the stream, and returns the number of entries removed.
    @discardableResult
    func apply(to stream: EntryStream) throws -> Int {
        let excess =
            switch threshold {
            case .maximumLength(let length): max(stream.count - length, 0)
            case .minimumID(let id): try stream.count(below: id)
            case nil: 0
            }
        let removed = isApproximate ? try approximateTrimCount(within: excess, of: stream) : excess
        try stream.removeOldest(removed)
        return removed
    }

    /// Returns how many entries an approximate trim removes: as many complete blocks as fit in the first `excess`
    /// entries and the limits.
    private func approximateTrimCount(within excess: Int, of stream: EntryStream) throws -> Int {
        let limit = limit == 0 ? .max : limit ?? Self.approximateLimit.entries
        var (inWholeBlocks, seen) = ((entries: 0, bytes: 0), (entries: 0, bytes: 0))
        try stream.forEachSize(in: 0..<min(excess, limit)) { size in
            seen = (seen.entries + 1, seen.bytes + size)
            let isBlockFull =
                seen.entries - inWholeBlocks.entries == Self.blockSize.entries
                || seen.bytes - inWholeBlocks.bytes >= Self.blockSize.bytes
            if isBlockFull || seen.entries == stream.count { inWholeBlocks = seen }
            return inWholeBlocks.bytes < Self.approximateLimit.bytes
        }
        return inWholeBlocks.entries
    }

    private static func parseCount(_ argument: Bytes, of option: String) throws -> Int {
        let number = try argument.integer()
        guard number >= 0 else { throw CommandError("The \(option) argument must be >= 0.") }
        return Int(number)
    }
}
