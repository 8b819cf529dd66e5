import KVProtocols

#if Redis
import KVRedisCommands
#endif

/// Decodes the values of Redis databases. A binary that was built without the Redis package trait recognizes no
/// collections.
package enum RedisRecordValue {
    /// Whether the value starts with the header (*envelope*) that marks a collection or an internal record of a Redis
    /// database.
    package static func hasEnvelope(_ value: [UInt8]) -> Bool {
        value.first == 0xFF && value[1...].starts(with: "kvredis".utf8)
    }

    #if Redis
    /// Returns the ID of the B-tree whose pages hold a collection's elements; `nil` if the collection has no pages.
    /// `value` is the collection's head record, which is stored under its key.
    package static func treeID(ofHead value: [UInt8]) -> UInt64? { StoredLinks.treeID(ofHead: value) }

    static func reclaimTask(tree: UInt64, head: String) -> (key: Key, value: [UInt8])? {
        guard let layout = RedisRecordName(head).flatMap(layout) else { return nil }
        return StoredLinks.reclaimTask(tree: tree, head: Key(unchecked: Array(head.utf8)), in: layout)
    }

    /// Whether a database's root record is corrupt, or marks a restore that is in progress.
    static func isUnusableRoot(_ root: [UInt8], of name: RedisRecordName) -> Bool {
        layout(name).flatMap { StoredLinks.databasePrefixes(root: root, in: $0) } == nil
    }

    /// Whether Redis clients can see the key, given its database's root record.
    static func isVisible(_ name: RedisRecordName, root: [UInt8]?) -> Bool {
        layout(name).flatMap { StoredLinks.databasePrefixes(root: root, in: $0) }?.contains(
            Array((name.spacePrefix ?? "").utf8))
            == true
    }

    /// Returns the contribution (`share`) of a head record or page to its tree's link checksum. The contributions add
    /// up to 0 if the tree is complete.
    static func linkChecksum(_ name: RedisRecordName, _ value: [UInt8]) -> (tree: UInt64, share: UInt64)? {
        if let page = name.page { return (page.tree, StoredLinks.linkChecksum(ofPage: page.number, value) ?? 1) }
        return treeID(ofHead: value).map { ($0, StoredLinks.linkChecksum(ofHead: value) ?? 1) }
    }

    private static func layout(_ name: RedisRecordName) -> KeyLayout? {
        KeyLayout(database: String(name.database.dropFirst().dropLast()))
    }
    #else
    package static func treeID(ofHead value: [UInt8]) -> UInt64? { nil }
    static func reclaimTask(tree: UInt64, head: String) -> (key: Key, value: [UInt8])? { nil }
    static func isUnusableRoot(_ root: [UInt8], of name: RedisRecordName) -> Bool { false }
    static func isVisible(_ name: RedisRecordName, root: [UInt8]?) -> Bool { true }
    static func linkChecksum(_ name: RedisRecordName, _ value: [UInt8]) -> (tree: UInt64, share: UInt64)? { nil }
    #endif
}
