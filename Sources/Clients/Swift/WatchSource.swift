/// The keys that a watch follows.
package struct WatchTarget: Sendable {
    package let keyOrPrefix: String
    package let isExactKey: Bool
    package let includesValues: Bool
    /// The heartbeat interval; `nil` for the server's default.
    package var heartbeat: Duration?
    /// Whether the watch feeds a view. Its heartbeats must then report when it is lagging, and the next attempt avoids
    /// a server that has rejected it for any reason.
    var isForView = false
}

/// One message of a watch's stream.
package enum WatchItem: Sendable {
    case reset(position: String?)
    /// A change of a key, which is decoded on demand. `decode` returns `nil` for an invalid message. `json` is
    /// the server's document, and is empty if the node is in this process.
    case change(Change.Kind, json: [UInt8] = [], decode: @Sendable () -> Change?)
    /// A periodic message. `isBehind` means that the stream is still catching up, or cannot follow a partition.
    case heartbeat(position: String?, isBehind: Bool)
}

/// One connection's stream of watch messages, for one reader. The stream closes when this value is released.
package protocol WatchSource {
    /// Waits for the next item. Returns `nil` when the node has ended the stream.
    mutating func next() async throws(StoreError) -> WatchItem?
}
