internal import KVProtocols
internal import KVSystem

/// Encodes the positions of one watch so that they fit in an HTTP header.
///
/// A cursor grows with the number of partitions. One that is too long is saved on a few nodes as a checkpoint, and the
/// following IDs hold only the checkpoint's number and the partitions that have changed since.
package struct WatchIDs: Sendable {
    /// 3 KiB in base64.
    private static let maximumBytes = 2_304
    /// Saving the checkpoint again keeps it from being evicted, and restores it on peers that have restarted.
    private static let refreshMilliseconds: UInt64 = 5_000

    private let node: any NodeService
    private let reader: String?
    private var checkpoint: (id: UInt64, cursor: WatchCursor)?
    private var savedAt: UInt64 = 0

    /// - Parameter reader: the name of the token, if it is read-only.
    package init(node: any NodeService, reader: String?) { (self.node, self.reader) = (node, reader) }

    /// Must also be called every few seconds while the cursor is unchanged. O(partitions).
    /// - Returns: bytes for `WatchCursor.init(bytes:)`, and the length of the full cursor as a measure of the work.
    package mutating func encode(_ cursor: WatchCursor) -> (id: [UInt8], cost: Int) {
        let full = cursor.bytes
        guard full.count > Self.maximumBytes, node.level >= ClusterLevel.watchContinuity else {
            return (full, full.count)
        }
        let now = Clocks.monotonicMilliseconds()
        var id = cursor.bytes(since: checkpoint)
        let isTooLong = id.count > Self.maximumBytes
        if isTooLong {
            checkpoint = (WatchCheckpoints.newID(reader: reader), cursor)
            id = cursor.bytes(since: checkpoint)
        }
        if let checkpoint, isTooLong || now >= savedAt + Self.refreshMilliseconds {
            node.save(checkpoint: checkpoint.cursor, as: checkpoint.id)
            savedAt = now
        }
        return (id, full.count)
    }
}

extension ClusterLevel {
    /// The first level at which nodes exchange watch checkpoints and change logs.
    static let watchContinuity = 8
}
