import KVProtocols

/// RANDOMKEY on a store that can only scan forwards. It treats the stored keys as a trie and follows random branches
/// until the remaining keys fit in one page (the result of one scan). All branches with at least a page of keys are
/// equally likely, so the choice is not uniform in a large database.
struct RandomKey {
    private static let pageSize = 128
    private static let maximumScans = 1_024

    private let records: RecordSet
    private let databasePrefix: Bytes
    private var remainingScans = maximumScans

    static func choose(_ context: CommandContext) throws -> Bytes? {
        let keyspace = context.keyspace
        var search = RandomKey(
            records: keyspace.records, databasePrefix: try keyspace.spacePrefix(of: context.database))
        let storedKeys = try search.candidates(using: &keyspace.random)
        for storedKey in storedKeys.shuffled(using: &keyspace.random) {
            if let key = try keyspace.redisKey(at: storedKey, in: search.databasePrefix) { return key }
        }
        return nil
    }

    /// Returns a random run of adjacent stored keys, which is empty if the database is empty. The descent stops early
    /// at the limit on scans.
    private mutating func candidates(using random: inout SplitMix64) throws -> [Key] {
        guard var first = try nextLiveKey(after: nil, prefix: databasePrefix) else {
            if remainingScans > 0 { return [] }
            throw CommandError("too many deleted keys are waiting to be purged; try again later")
        }
        var depth = databasePrefix.count
        var page = try firstPage(ofBranch: first, depth: depth)
        while !page.isComplete, remainingScans > 0 {
            var branches = [first]
            while branches.count == 1, remainingScans > 0, depth <= first.bytes.count {
                branches = try self.firstKeysOfChildBranches(of: first, depth: depth)
                depth += 1
            }
            // Accept a small branch with a probability proportional to its size. Otherwise a few unusual keys would be
            // chosen most of the time.
            while remainingScans > 0 {
                first = branches.randomElement(using: &random) ?? first
                page = try self.firstPage(ofBranch: first, depth: depth)
                let weight = page.isComplete ? page.keys.count : Self.pageSize
                if branches.count == 1 || Int.random(in: 0..<Self.pageSize, using: &random) < weight { break }
            }
        }
        return page.keys
    }

    /// Returns the first page of a branch, and whether that page is the whole branch. The branch consists of the keys
    /// that share their first `depth` bytes with `first`. A key shorter than `depth` forms a branch of its own.
    private mutating func firstPage(ofBranch first: Key, depth: Int) throws -> (keys: [Key], isComplete: Bool) {
        guard first.bytes.count >= depth else { return ([first], true) }
        let prefix = Array(first.bytes.prefix(depth))
        let page = try scan(after: first, limit: Self.pageSize - 1)
        return ([first] + page.keys.prefix { $0.hasPrefix(prefix) }, page.resumeAfter?.hasPrefix(prefix) != true)
    }

    /// Returns the first key of each child branch. Among the keys that share their first `depth` bytes with `first`,
    /// that is the lowest key for each value of the next byte.
    private mutating func firstKeysOfChildBranches(of first: Key, depth: Int) throws -> [Key] {
        let prefix = Array(first.bytes.prefix(depth))
        var (branches, last) = ([first], first)
        while let key = try nextLiveKey(after: Self.end(ofBranch: last, depth: depth), prefix: prefix) {
            if last.bytes.count == depth || key.bytes[depth] != last.bytes[depth] { branches.append(key) }
            last = key
        }
        return branches
    }

    /// Returns a scan position that skips the child branch containing `key`. The result is a valid key, is at least
    /// `key`, and sorts after almost all keys that share their first `depth + 1` bytes with `key`.
    private static func end(ofBranch key: Key, depth: Int) -> Key {
        guard key.bytes.count > depth else { return key }
        var bytes = Array(key.bytes[...depth])
        // If the prefix ends inside a UTF-8 character, complete the character with the highest valid bytes.
        for _ in key.bytes[(depth + 1)...].prefix(while: { $0 & 0xC0 == 0x80 }) {
            bytes.append(bytes.last == 0xED ? 0x9F : bytes.last == 0xF4 ? 0x8F : 0xBF)
        }
        return max(key, (try? Key(validating: bytes + "\u{10FFFF}".utf8)) ?? key)
    }

    /// Returns the next live key; `nil` if that key lacks the prefix, or the limit on scans is reached.
    private mutating func nextLiveKey(after start: Key?, prefix: Bytes) throws -> Key? {
        var (position, limit) = (start, 1)
        while remainingScans > 0 {
            let page = try scan(after: position, limit: limit)
            if let key = page.keys.first { return key.hasPrefix(prefix) ? key : nil }
            guard let pageEnd = page.resumeAfter, pageEnd.hasPrefix(prefix) else { return nil }
            (position, limit) = (pageEnd, 2 * Self.pageSize)
        }
        return nil
    }

    /// Scans one page. In the result, `resumeAfter` is the last key examined, or `nil` at the end of the database.
    private mutating func scan(after: Key?, limit: Int) throws -> (keys: [Key], resumeAfter: Key?) {
        remainingScans -= 1
        return try records.scan(prefix: databasePrefix, after: after, limit: limit)
    }
}
