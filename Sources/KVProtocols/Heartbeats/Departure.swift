/// The controller's reply to a heartbeat in which a node requests to leave the cluster.
package struct Departure: Hashable, Sendable, Codable {
    package enum State: String, Hashable, Sendable, Codable {
        /// The cluster needs the node, and nothing was changed.
        case rejected
        case draining
        /// The node has no replicas left, and is removed from the cluster when it stops.
        case drained
    }

    package let state: State
    /// The reason for a rejection, or the progress of the drain.
    package let detail: String

    package init(_ state: State, _ detail: String = "") {
        self.state = state
        self.detail = detail
    }
}
