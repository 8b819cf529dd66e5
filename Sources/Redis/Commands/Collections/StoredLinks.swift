import KVProtocols

/// Decodes the links between a Redis database's stored records, for tools that copy or delete records directly instead
/// of using Redis commands.
///
/// A collection's *head* is the record under its Redis key. A large collection keeps the rest of its B-tree in further
/// records, the *pages*.
package enum StoredLinks {
    /// Returns the tree ID of a collection that has pages, or `nil` for any other value.
    /// - Parameter value: the head's value. Its first bytes are enough, unless the Redis key is too long for a record's
    ///   key and is therefore kept in the value.
    package static func treeID(ofHead value: Bytes) -> UInt64? {
        guard Envelope.isPresent(in: value), let head = try? Entry(stored: RecordSet.Value(value)) else { return nil }
        return head.pageCount > 0 ? head.treeID : nil
    }

    /// Returns the record that makes the leader reclaim a deleted collection's pages. Write it in the transaction that
    /// deletes the head.
    package static func reclaimTask(tree: UInt64, head: Key, in layout: KeyLayout) -> (key: Key, value: Bytes) {
        let task: ReclaimTask = ReclaimTask(.tree, id: tree, headKey: head.bytes)
        return (task.key(in: layout), task.encoded.bytes)
    }

    /// Returns the key prefixes of the numbered databases, or `nil` if the root record is invalid.
    package static func databasePrefixes(root: Bytes?, in layout: KeyLayout) -> [Bytes]? {
        (try? Root(encoded: root.flatMap(WriteSetMarker.init(encoded:))?.visibleRoot ?? root))?.spaceIDs.map(
            layout.spacePrefix)
    }

    /// Returns a head's contribution to its tree's link checksum, or `nil` if the head is invalid. The record that
    /// contains a link adds the link's hash, and the page that it points to subtracts the same hash. The contributions
    /// of the head and all pages therefore add up to 0 if every page matches the link in its parent.
    package static func linkChecksum(ofHead value: Bytes) -> UInt64? {
        guard let head = try? Entry(stored: RecordSet.Value(value)) else { return nil }
        var reader: ByteReader = ByteReader(head.payload)
        guard (try? reader.count()) != nil, (try? reader.lengthPrefixed()) != nil,
            let roots = try? reader.list({ try TreeNode(decoding: try $0.lengthPrefixed(), from: 0) })
        else { return nil }
        return roots.reduce(0) { $0 &+ sumOfLinkHashes(of: $1) }
    }

    /// Returns a page's contribution to its tree's link checksum, or `nil` if the page is invalid.
    package static func linkChecksum(ofPage number: Int, _ value: Bytes) -> UInt64? {
        guard var reader = try? Envelope.open(value, as: .page), let stamp = try? reader.fixed64() else { return nil }
        let bodyOffset: Int = value.count - reader.remaining
        if (try? reader.byte()) == 0xFF { return 0 &- linkHash(number, stamp) }
        return (try? TreeNode(decoding: value, from: bodyOffset)).map {
            sumOfLinkHashes(of: $0) &- linkHash(number, stamp)
        }
    }

    private static func sumOfLinkHashes(of node: TreeNode) -> UInt64 {
        var sum: UInt64 = 0
        for index in 0..<node.cellCount {
            for field in [node.key(at: index)] + (node.isLeaf ? [node.value(at: index)] : []) where field.page != 0 {
                sum &+= linkHash(field.page, field.stamp)
            }
            guard !node.isLeaf else { continue }
            let link: (count: Int, page: Int, stamp: UInt64) = node.link(at: index)
            sum &+= linkHash(link.page, link.stamp)
        }
        return sum
    }

    private static func linkHash(_ page: Int, _ stamp: UInt64) -> UInt64 {
        var mixer: SplitMix64 = SplitMix64(seed: stamp ^ UInt64(truncatingIfNeeded: page))
        return mixer.next()
    }
}
