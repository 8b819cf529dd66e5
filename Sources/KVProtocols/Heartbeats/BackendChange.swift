/// A conversion of a running node's data to another backend, or a compaction, which converts to the same backend.
package struct BackendChange: Hashable, Sendable, Codable {
    package enum State: String, Hashable, Sendable, Codable { case running, finished, failed }

    /// Distinguishes this change from other changes on the node. For a compaction, this is the request ID from
    /// `HeartbeatReply.compaction`.
    package var id: UInt64
    /// The name of the backend before the change. For a plugin, this is the name that the plugin reports.
    package var from: String
    /// The name of the backend after the change.
    package var to: String
    package var state: State = .running
    /// The progress from 0 to 100, estimated from the number of records.
    package var percent: Int = 0
    package var bytesBefore: UInt64 = 0
    /// The size on disk once the change has finished.
    package var bytesAfter: UInt64?
    /// The reason that the change failed. After a failed change, the node still serves all its data.
    package var error: String?

    package init(id: UInt64, from: String, to: String) {
        self.id = id
        self.from = from
        self.to = to
    }

    package var isCompaction: Bool { from == to }
}
