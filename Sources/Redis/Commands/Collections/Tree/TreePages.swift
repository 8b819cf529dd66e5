/// Operations on all the records of a collection, whatever its type.
enum TreePages {
    /// Copies a collection's pages under a new tree ID, and returns the entry to store for the copy.
    /// - Parameter key: the source's Redis key, for the error message about a corrupt page.
    static func copy(_ entry: Entry, of key: Bytes, _ context: CommandContext) throws -> Entry {
        var copy = entry
        guard entry.pageCount > 0 else {
            copy.treeID = 0
            return copy
        }
        guard entry.pageCount <= context.limits.maximumWrittenRecords else {
            throw CommandAbort.overWriteLimit("\(context.limits.maximumWrittenRecords) records")
        }
        copy.treeID = context.keyspace.newID()
        let source = try TreeCollection(key, entry: entry, context)
        let target = TreeStore(redisKey: key, keyspace: context.keyspace, entry: copy)
        // The copy keeps the page numbers and stamps, so every record is copied unchanged.
        for root in source.roots {
            try forEachRecord(below: root, in: source.store) { page, record in
                try context.keyspace.records.put(target.key(of: page), RecordSet.Value(record))
            }
        }
        return copy
    }

    /// Visits the page number and bytes of each record that `node` refers to, directly or indirectly. The node must
    /// have no unsaved changes.
    static func forEachRecord(below node: TreeNode, in store: TreeStore, _ body: (Int, Bytes) throws -> Void) throws {
        try store.budget.spend(node.cellCount * Work.perValue)
        try store.prefetchChildren(node.children.indices, of: node)
        for index in 0..<node.cellCount {
            for field in [node.key(at: index)] + (node.isLeaf ? [node.value(at: index)] : []) where field.page != 0 {
                try body(field.page, try store.read(field.page, stamp: field.stamp))
            }
            guard !node.isLeaf else { continue }
            let child = try store.child(index, of: node)
            try body(child.page, child.bytes)
            try forEachRecord(below: child, in: store, body)
        }
    }
}
