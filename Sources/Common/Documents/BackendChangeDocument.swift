/// A node's latest conversion to another backend, or its latest compaction, since the node's process started.
package struct BackendChangeDocument: Codable, Hashable, Sendable {
    package struct State: OpenEnum {
        package let rawValue: String
        package init(rawValue: String) { self.rawValue = rawValue }

        package static let running: State = "running"
        package static let finished: State = "finished"
        package static let failed: State = "failed"
    }

    package var id: String
    /// The names of the source and target backends, which are equal for a compaction.
    package var from: String
    package var to: String
    package var state: State
    package var percent: Int
    package var bytesBefore: UInt64
    package var bytesAfter: UInt64?
    package var error: String?

    package init(id: String, from: String, to: String, state: State, percent: Int, bytesBefore: UInt64) {
        self.id = id
        self.from = from
        self.to = to
        self.state = state
        self.percent = percent
        self.bytesBefore = bytesBefore
    }

    private enum CodingKeys: String, CodingKey {
        case id, from, to, state, percent, error
        case bytesBefore = "bytes_before"
        case bytesAfter = "bytes_after"
    }
}
