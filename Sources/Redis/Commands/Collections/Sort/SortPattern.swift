/// The argument of SORT's BY or GET option, which maps an element to a string key or a hash field.
enum SortPattern {
    /// The pattern `#`, which maps an element to itself.
    case element
    /// A pattern without `*`, which matches nothing.
    case constant
    /// A pattern with `*`. The element replaces the first `*`, and a later `->` introduces a hash field.
    case key(prefix: Bytes, suffix: Bytes, field: Bytes?)

    init(_ pattern: Bytes) {
        guard let star = pattern.firstIndex(of: UInt8(ascii: "*")) else {
            self = pattern == [UInt8(ascii: "#")] ? .element : .constant
            return
        }
        let afterStar = pattern[(star + 1)...]
        // An arrow at the very end is part of the key.
        let arrow = afterStar.indices.dropLast(2).first { afterStar[$0...].starts(with: "->".utf8) }
        self = .key(
            prefix: Array(pattern[..<star]), suffix: Array(afterStar[..<(arrow ?? afterStar.endIndex)]),
            field: arrow.map { Array(afterStar[($0 + 2)...]) })
    }

    var readsKeys: Bool { if case .key = self { true } else { false } }

    /// The key that the pattern reads for an element; `nil` if it reads none, or the key is too long.
    func key(for element: Bytes, maximumBytes: Int) -> Bytes? {
        guard case .key(let prefix, let suffix, _) = self, prefix.count + element.count + suffix.count <= maximumBytes
        else { return nil }
        return prefix + element + suffix
    }
}

/// Resolves the patterns of one SORT command, and limits the total bytes that it looks up. The request's limit on bytes
/// read does not bound these lookups, because a list may repeat an element, so that one record is looked up many times.
struct SortLookup {
    private static let batchSize: Int = 256

    private let context: CommandContext
    private var lookedUpBytes = 0

    init(_ context: CommandContext) { self.context = context }

    /// Passes each pattern's value for the first element to `body`, then those for the second, and so on. A value is
    /// `nil` if the key or field is missing, or the key has another type.
    mutating func forEachValue(of patterns: [SortPattern], for elements: [Bytes], _ body: (Bytes?) throws -> Void)
        throws
    {
        let count: Int = elements.count * patterns.count
        for start in stride(from: 0, to: count, by: Self.batchSize) {
            let batch: Range<Int> = start..<min(start + Self.batchSize, count)
            // On the worker thread, each separate read is a round trip to the event loop. Long keys are left out,
            // because their stored form contains a hash, which is too expensive to compute twice.
            let keys: [Bytes] = batch.compactMap {
                patterns[$0 % patterns.count].key(for: elements[$0 / patterns.count], maximumBytes: 256)
            }
            try context.keyspace.prefetch(keys, in: context.database)
            for index in batch {
                try body(try value(of: patterns[index % patterns.count], for: elements[index / patterns.count]))
            }
        }
    }

    private mutating func value(of pattern: SortPattern, for element: Bytes) throws -> Bytes? {
        try context.budget.spend(Work.perValue)
        switch pattern {
        case .element: return element
        case .constant: return nil
        case .key(_, _, let field):
            guard let key = pattern.key(for: element, maximumBytes: CommandLimits.maximumKeyBytes) else { return nil }
            let entry = try context.get(key)
            try chargeBytes(key.count + (field?.count ?? 0) + (entry?.payload.count ?? 0))
            guard let entry, entry.type == (field == nil ? .string : .hash) else { return nil }
            guard let field else { return entry.payload }
            let value = try context.budget.withTemporaryMemory { [context] in
                try TreeCollection(key, entry: entry, context).tree().get(field)
            }
            try chargeBytes(value?.count ?? 0)
            try context.budget.chargeCommandMemory(Footprint.of(value ?? []))
            return value
        }
    }

    private mutating func chargeBytes(_ count: Int) throws {
        lookedUpBytes += count
        guard lookedUpBytes <= context.limits.maximumReadBytes else {
            throw CommandAbort.overLimit("looks up more than \(context.limits.maximumReadBytes) bytes")
        }
    }
}
