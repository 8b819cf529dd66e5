import KVProtocols

/// The MEMORY USAGE command, which reports the size of a key's records on one replica, without the backend's overhead.
/// The size of a collection's pages is estimated from a sample of its elements.
enum MemoryUsageCommand {
    static let all = [Command("memory", -2, keys: .range(first: 2, last: 2), usage)]

    private static let defaultSampleCount = 5
    /// The overhead of each page: its header, the random stamp that its parent also holds to validate it, the link in
    /// that parent, and the page number in the page's key.
    private static let pageOverheadBytes = 36

    private static func usage(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        guard arguments[1].keyword == "usage" else { throw CommandError.unknownSubcommand(arguments) }
        guard arguments.count >= 3 else { throw CommandError.arity("memory|usage") }
        let (key, keyspace, samples) = (arguments[2], context.keyspace, try parseSampleCount(arguments[3...]))
        let storedKey = try keyspace.storedKey(key, in: context.database)
        guard let head = try keyspace.records.get(storedKey), let entry = try context.get(key) else { return .null }
        // Use floating point, because a corrupt record may hold counts whose products overflow an integer.
        var bytes = Double(storedKey.bytes.count + head.bytes.count)
        if entry.pageCount > 0 {
            let collection = try TreeCollection(key, entry: entry, context)
            bytes += Double(entry.pageCount * (pageOverheadBytes + keyspace.layout.pagesPrefix(of: entry.treeID).count))
            for index in collection.roots.indices {
                bytes += try estimateItemBytes(of: collection.tree(index), samples: samples)
            }
        }
        return .integer(Int64(exactly: bytes.rounded()) ?? .max)
    }

    private static func parseSampleCount(_ options: ArraySlice<Bytes>) throws -> Int {
        var (rest, samples) = (options, defaultSampleCount)
        while let option = rest.popFirst() {
            guard option.keyword == "samples", let number = try rest.popFirst()?.integer(), number >= 0 else {
                throw CommandError.syntax
            }
            samples = number == 0 ? .max : Int(number)
        }
        return samples
    }

    /// Estimates the size of all items from the first `samples` items. It uses only their lengths, so it does not fetch
    /// large keys or values that are stored in separate records.
    private static func estimateItemBytes(of tree: Tree, samples: Int) throws -> Double {
        let sample = tree.ranks.prefix(samples)
        var (walk, bytes) = (TreeWalk(store: tree.store, reversed: false, prefetching: nil), 0.0)
        try walk.visit(tree.root, sample) { leaf, index, _ in
            bytes += Double(leaf.key(at: index).length + leaf.value(at: index).length + 2)
            return true
        }
        return bytes * Double(tree.count) / Double(max(sample.count, 1))
    }
}
