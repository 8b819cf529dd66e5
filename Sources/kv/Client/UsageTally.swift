import KVProtocols

/// Adds up keys and bytes by prefix for `kv du`. Keys must arrive in byte order, so that each prefix is complete when
/// the next begins. The memory then depends only on `limit`.
struct UsageTally {
    struct Group: Encodable, Equatable {
        var prefix: String
        var keys: Int = 0
        /// The length of the keys and their values.
        var bytes: Int = 0
    }

    struct Value: Encodable, Equatable {
        let key: String
        let size: Int
    }

    struct Report: Encodable, Equatable {
        /// The prefix that was scanned, and its totals.
        let prefix: String
        let keys: Int
        let bytes: Int
        /// The largest groups of keys, largest first. They need not add up to the totals.
        let prefixes: [Group]
        let largest: [Value]
    }

    /// The usual separators of key names, and the end of a hash tag, which names a Redis database.
    static let defaultDelimiters: [[UInt8]] = ["/", ":", "}"].map { Array($0.utf8) }

    private let delimiters: [[UInt8]]
    private let limit: Int
    private(set) var total: Group
    private var current: (prefix: [UInt8], group: Group)?
    private var groups: [Group] = []
    private var values: [Value] = []

    /// - Parameter delimiters: a group ends at the first of these that follows `prefix`.
    init(prefix: String, delimiters: [[UInt8]], limit: Int) {
        total = Group(prefix: prefix)
        self.delimiters = delimiters
        self.limit = limit
    }

    mutating func add(key: String, size: Int) {
        Self.keep(Value(key: key, size: size), in: &values, limit: limit, by: \.size)
        add(Array(key.utf8), keys: 1, size: size)
    }

    /// Adds the bytes of a record that does not count as a key.
    mutating func addOverhead(key: String, size: Int) { add(Array(key.utf8), keys: 0, size: size) }

    private mutating func add(_ name: [UInt8], keys: Int, size: Int) {
        (total.keys, total.bytes) = (total.keys + keys, total.bytes &+ name.count &+ size)
        let candidates = delimiters.compactMap {
            Key(unchecked: name).group(delimiter: $0, prefixLength: total.prefix.utf8.count)
        }
        guard let prefix = candidates.min(by: { $0.count < $1.count }) else { return }
        if current?.prefix != prefix {
            finishGroup()
            current = (prefix, Group(prefix: String(decoding: prefix, as: UTF8.self)))
        }
        current?.group.keys += keys
        current?.group.bytes &+= name.count &+ size
    }

    mutating func finish() -> Report {
        finishGroup()
        return Report(prefix: total.prefix, keys: total.keys, bytes: total.bytes, prefixes: groups, largest: values)
    }

    private mutating func finishGroup() {
        if let group = current.take()?.group { Self.keep(group, in: &groups, limit: limit, by: \.bytes) }
    }

    /// Inserts an item into a list of the `limit` largest, after those of the same size.
    private static func keep<Item>(_ item: Item, in largest: inout [Item], limit: Int, by size: (Item) -> Int) {
        let index: Int = largest.lastIndex { size($0) >= size(item) }.map { $0 + 1 } ?? 0
        guard index < limit else { return }
        largest.insert(item, at: index)
        if largest.count > limit { largest.removeLast() }
    }
}
