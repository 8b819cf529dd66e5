import KVProtocols

/// MEMORY USAGE reports the bytes of a key's records on one replica, without the backend's overhead. The pages of a
/// collection are estimated from a sample of its elements.
enum MemoryUsageCommand {
    static let all = [Command("memory", -2, keys: .range(first: 2, last: 2), usage)]

    private static let defaultSamples = 5
    /// The bytes of a page's header and stamp, of the link in its parent, and of the page number in its key.
    private static let pageOverhead = 36

    private static func usage(_ arguments: [Bytes], _ context: CommandContext) throws -> Reply {
        guard arguments[1].keyword == "usage" else { throw CommandError.unknownSubcommand(arguments) }
        guard arguments.count >= 3 else { throw CommandError.arity("memory|usage") }
        let (key, keyspace, samples) = (arguments[2], context.keyspace, try samples(arguments[3...]))
        let name = try keyspace.storedKey(key, in: context.database)
        guard let head = try keyspace.records.get(name), let entry = try context.get(key) else { return .null }
        // A corrupt head may hold counts whose products overflow an integer.
        var bytes = Double(name.bytes.count + head.bytes.count)
        if entry.pageCount > 0 {
            let collection = try TreeCollection(key, entry: entry, context)
            bytes += Double(entry.pageCount * (pageOverhead + keyspace.layout.pages(of: entry.tree).count))
            for index in collection.roots.indices {
                bytes += try itemBytes(of: collection.tree(index), samples: samples)
            }
        }
        return .integer(Int64(exactly: bytes.rounded()) ?? .max)
    }

    private static func samples(_ options: ArraySlice<Bytes>) throws -> Int {
        var (rest, samples) = (options, defaultSamples)
        while let option = rest.popFirst() {
            guard option.keyword == "samples", let number = try rest.popFirst()?.integer(), number >= 0 else {
                throw CommandError.syntax
            }
            samples = number == 0 ? .max : Int(number)
        }
        return samples
    }

    /// Estimates the size of all items from the first `samples` items, without reading any long field.
    private static func itemBytes(of tree: Tree, samples: Int) throws -> Double {
        let sample = tree.ranks.prefix(samples)
        var (walk, bytes) = (TreeWalk(store: tree.store, reversed: false, prefetching: nil), 0.0)
        try walk.visit(tree.root, sample) { leaf, index, _ in
            bytes += Double(leaf.key(at: index).length + leaf.value(at: index).length + 2)
            return true
        }
        return bytes * Double(tree.count) / Double(max(sample.count, 1))
    }
}
