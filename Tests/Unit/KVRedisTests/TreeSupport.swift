import KVProtocols
import Testing

@testable import KVRedisCommands

extension MemoryDatabase {
    static let treeKey = Array("t".utf8)

    /// Opens the key `t`, runs `body` and saves, in one group commit.
    func editTree<Result>(_ type: ValueType, _ body: (Tree) throws -> Result) throws -> Result {
        try commit { context in
            let collection = try TreeCollection.openOrCreate(Self.treeKey, as: type, context)
            let result = try body(collection.tree())
            try collection.save()
            return result
        }
    }

    func head(ofTree key: Bytes = treeKey) throws -> Entry { try #require(try commit { try $0.get(key) }) }

    /// The records of all trees, sorted.
    var treeRecords: [Key] { records.keys.filter { $0.hasPrefix(layout.prefix + "!p/".utf8) }.sorted() }

    /// Does the background reclaimer's job for all tasks that are due.
    func reclaimTrees() throws {
        for (key, record) in records where key.hasPrefix(layout.reclaimTasksPrefix) {
            let task = try ReclaimTask(encoded: record.value!)
            guard task.dueAt <= now else { continue }
            records = records.filter { $0.key != key && !$0.key.hasPrefix(task.prefix(in: layout)) }
        }
    }

    /// Checks that the stored pages are exactly those that the key `t` refers to, and that none is oversized.
    func checkTreeStructure(sourceLocation: SourceLocation = #_sourceLocation) throws {
        try reclaimTrees()
        var reachable: [Key] = []
        try commit { context in
            guard let entry = try context.get(Self.treeKey) else { return }
            let collection = try TreeCollection(Self.treeKey, entry: entry, context)
            for root in collection.roots {
                try TreePages.forEachRecord(below: root, in: collection.store) { page, record in
                    reachable.append(layout.pageKey(UInt64(page), of: entry.treeID))
                    #expect(record[18] == 0xFF || record.count <= limits.pageBytes * 3 / 2 + 150)
                }
                #expect(root.isLeaf || root.cellCount > 1, sourceLocation: sourceLocation)
            }
            #expect(entry.pageCount == reachable.count, sourceLocation: sourceLocation)
        }
        #expect(reachable.sorted() == treeRecords, sourceLocation: sourceLocation)
    }
}
