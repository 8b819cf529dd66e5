internal import KVProtocols
internal import KVSystem
internal import Synchronization

/// Encodes the positions of one watch as event IDs, which are short enough to fit in an HTTP header.
package struct WatchIDEncoder: Sendable {
    /// An encoded position. `bytes` is the input of `WatchCursor.init(bytes:)`, and `cursorLength` is the length of the
    /// full cursor in bytes, as a measure of the encoding work.
    package typealias ID = (bytes: [UInt8], cursorLength: Int)

    private let node: any NodeService
    private let readOnlyToken: String?
    private var unsharedEncoder = CursorEncoder()

    /// - Parameter readOnlyToken: the name of the client's token if it is read-only; `nil` if the client may write.
    package init(node: any NodeService, readOnlyToken: String?) {
        self.node = node
        self.readOnlyToken = readOnlyToken
    }

    /// Encodes the position after a report. Also call this method every few seconds while the cursor is unchanged, so
    /// that the checkpoint that the ID refers to is saved again. O(partitions) for the first watcher that reaches a
    /// position, and O(1) for the other watchers of its feed.
    package mutating func encode(positionAfter report: WatchReport) -> ID {
        guard let shared = report.sharedEventIDs else {
            return unsharedEncoder.encode(report.cursor, readOnlyToken: readOnlyToken, on: node)
        }
        unsharedEncoder = CursorEncoder()
        return shared.encoders.locked { [readOnlyToken, node] in
            $0[readOnlyToken, default: CursorEncoder()].encode(report.cursor, readOnlyToken: readOnlyToken, on: node)
        }
    }
}

/// The cursor encoders that the watchers of one feed share. Each read-only token has its own encoder, because each such
/// token has its own pool of checkpoints. Clients that may write share the encoder for `nil`.
final class SharedWatchIDs: Sendable {
    fileprivate let encoders = Mutex<[String?: CursorEncoder]>([:])
}

/// Encodes cursors, which grow with the number of partitions. A cursor that is too long is saved on a few nodes as a
/// checkpoint, and the following IDs hold only the checkpoint's number and the partitions that have changed since.
private struct CursorEncoder: Sendable {
    /// The maximum length of an encoded cursor, which is 3 KiB in base64.
    private static let maximumBytes = 2_304
    /// How often the checkpoint is saved again. This keeps it from being evicted, and restores it on peers that have
    /// restarted.
    private static let refreshMilliseconds: UInt64 = 5_000

    private var last: (cursor: WatchCursor, id: WatchIDEncoder.ID)?
    private var checkpoint: (id: UInt64, cursor: WatchCursor)?
    private var nextSaveAt: UInt64 = 0

    mutating func encode(_ cursor: WatchCursor, readOnlyToken: String?, on node: any NodeService) -> WatchIDEncoder.ID {
        defer { saveIfDue(on: node) }
        if let last, last.cursor == cursor { return last.id }
        let full: [UInt8] = cursor.bytes
        let bytes: [UInt8] = full.count <= Self.maximumBytes ? full : shorten(cursor, readOnlyToken: readOnlyToken)
        let id: WatchIDEncoder.ID = (bytes, full.count)
        last = (cursor, id)
        return id
    }

    private mutating func shorten(_ cursor: WatchCursor, readOnlyToken: String?) -> [UInt8] {
        let short: [UInt8] = cursor.bytes(since: checkpoint)
        // The checkpoint may come from another watcher that is further ahead. It is unusable if it would supply
        // versions for partitions in which this cursor has no position yet.
        let isCheckpointUsable: Bool =
            checkpoint.map { cursor.fillingMissingVersions(from: $0.cursor) == cursor } ?? true
        if isCheckpointUsable, short.count <= Self.maximumBytes { return short }
        checkpoint = (WatchCheckpoints.newID(readOnlyToken: readOnlyToken), cursor)
        nextSaveAt = 0
        return cursor.bytes(since: checkpoint)
    }

    private mutating func saveIfDue(on node: any NodeService) {
        guard let checkpoint, case let now = Clocks.monotonicMilliseconds(), now >= nextSaveAt else { return }
        node.save(checkpoint: checkpoint.cursor, as: checkpoint.id)
        nextSaveAt = now + Self.refreshMilliseconds
    }
}
