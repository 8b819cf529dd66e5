/// The part of a heartbeat in which a newly started node queries whether a rolling restart may continue.
package struct RolloutQuery: Hashable, Sendable, Codable {
    /// The controller's response to the query.
    package struct Status: Hashable, Sendable, Codable {
        /// The reason that the restart must wait; `nil` if it may continue.
        package let obstacle: String?

        package init(obstacle: String?) { self.obstacle = obstacle }
    }

    /// The value of `next` if any of the sender's peers may be restarted next. The value is not a valid node name, so a
    /// controller before release 0.5.0 finds no such node and checks only the sender's replicas.
    package static let anyNode: String = "*"

    /// The name of the node that is restarted after the sender, if any.
    package let next: String?

    package init(next: String?) { self.next = next }
}
