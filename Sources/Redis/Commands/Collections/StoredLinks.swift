import KVProtocols

/// The references between stored records, for tools that copy or delete records without a listener.
package enum StoredLinks {
    /// The tree ID of a collection that has pages; `nil` for any other value. A prefix of the value is enough, unless
    /// the stored key was truncated.
    package static func tree(ofHead value: Bytes) -> UInt64? {
        guard Envelope.isPresent(in: value), let head = try? Entry(stored: RecordSet.Value(value)) else { return nil }
        return head.pageCount > 0 ? head.tree : nil
    }

    /// The record to write in the transaction that deletes a head, so that the leader reclaims its pages.
    package static func reclaimTask(tree: UInt64, head: Key, in layout: KeyLayout) -> (key: Key, value: Bytes) {
        let task: ReclaimTask = ReclaimTask(.tree, id: tree, owner: head.bytes)
        return (task.key(in: layout), task.stored.bytes)
    }

    /// The key prefixes of the numbered databases; `nil` if the root is invalid.
    package static func spaces(root: Bytes?, in layout: KeyLayout) -> [Bytes]? {
        (try? Root(stored: root.flatMap(WriteSetMarker.init(stored:))?.visibleRoot ?? root))?.spaces.map(layout.space)
    }

    /// Whether only executors of cluster level 9 can read the value: a root with a `WriteSetMarker`, or a stream with
    /// extended metadata.
    package static func needsLevel9(_ value: Bytes) -> Bool {
        guard value.starts(with: Envelope.header(kind: ValueType.stream.rawValue)) else {
            return WriteSetMarker(stored: value) != nil
        }
        guard let head = try? Entry(stored: RecordSet.Value(value)) else { return false }
        var reader: ByteReader = ByteReader(head.payload)
        guard (try? reader.count()) != nil, let metadata = try? reader.sized() else { return false }
        // Before level 9, the metadata is only the last ID.
        return metadata.count > 16
    }

    /// A head's contribution to its tree's balance, which is a checksum over the links between pages. The contributions
    /// of the head and all pages add up to 0 if every page matches the link in its parent. `nil` if the head is
    /// invalid.
    package static func balance(ofHead value: Bytes) -> UInt64? {
        guard let head = try? Entry(stored: RecordSet.Value(value)) else { return nil }
        var reader: ByteReader = ByteReader(head.payload)
        guard (try? reader.count()) != nil, (try? reader.sized()) != nil,
            let roots = try? reader.list({ try TreeNode(decoding: try $0.sized(), from: 0) })
        else { return nil }
        return roots.reduce(0) { $0 &+ references(of: $1) }
    }

    /// A page's contribution to its tree's balance; `nil` if the page is invalid.
    package static func balance(ofPage number: Int, _ value: Bytes) -> UInt64? {
        guard var reader = try? Envelope.open(value, as: .page), let stamp = try? reader.fixed() else { return nil }
        let body: Int = value.count - reader.remaining
        if (try? reader.byte()) == 0xFF { return 0 &- digest(number, stamp) }
        return (try? TreeNode(decoding: value, from: body)).map { references(of: $0) &- digest(number, stamp) }
    }

    private static func references(of node: TreeNode) -> UInt64 {
        var sum: UInt64 = 0
        for index in 0..<node.cellCount {
            for field in [node.key(at: index)] + (node.isLeaf ? [node.value(at: index)] : []) where field.page != 0 {
                sum &+= digest(field.page, field.stamp)
            }
            guard !node.isLeaf else { continue }
            let link: (count: Int, page: Int, stamp: UInt64) = node.link(at: index)
            sum &+= digest(link.page, link.stamp)
        }
        return sum
    }

    private static func digest(_ page: Int, _ stamp: UInt64) -> UInt64 {
        var mixer: SplitMix64 = SplitMix64(seed: stamp ^ UInt64(truncatingIfNeeded: page))
        return mixer.next()
    }
}
