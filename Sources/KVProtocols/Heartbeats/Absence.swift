/// A period in which a node lacked the same replicas: peers to which it had no link, or itself. From these, a
/// controller finds the outages that it did not see.
package struct Absence: Hashable, Sendable, Codable {
    package static let maximumCount: Int = 64

    /// The absent nodes. The reporting node is listed while it was not running, or could not store writes.
    package var nodes: [NodeID]
    /// The milliseconds from the start of the period to the heartbeat.
    package var sinceStart: UInt64
    /// The milliseconds from the end of the period to the heartbeat; `nil` while the period lasts.
    package var sinceEnd: UInt64?

    package init(nodes: [NodeID], sinceStart: UInt64, sinceEnd: UInt64?) {
        self.nodes = nodes
        self.sinceStart = sinceStart
        self.sinceEnd = sinceEnd
    }

    private enum CodingKeys: String, CodingKey {
        case nodes
        case sinceStart = "since_start_ms"
        case sinceEnd = "since_end_ms"
    }
}
