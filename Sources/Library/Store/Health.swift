extension StoreNode {
    /// A node's view of its own health. `kv status` shows the health of the whole cluster.
    public struct Health: Hashable, Sendable {
        /// A condition that impairs the node.
        public struct Problem: Hashable, Sendable, CustomStringConvertible {
            /// A stable code: one of the `reason_codes` of the node's `/health`, such as `storage_failed`,
            /// `storage_degraded`, `disk_stalled` or `backend_corrupt`. While the node starts and after it has stopped,
            /// the code is `not_running`. If a full disk or a corrupt backend delays the start, a separate problem with
            /// the code `disk_full` or `backend_corrupt` is listed first.
            public let code: String
            /// The problem as a sentence.
            public let description: String
        }

        /// Whether the node can serve calls. A ready node can still have problems, or be rebuilding its replicas, so a
        /// readiness probe should use ``isReadyForRollout``.
        public let isReady: Bool
        /// The node's current problems, with causes before their effects. Empty if the node is healthy.
        public let problems: [Problem]
        /// Why ``isReadyForRollout`` is false, as a sentence; `nil` if it is true.
        public let rolloutObstacle: String?

        /// Whether the node can serve calls, and a rolling deploy may replace any other instance of the application.
        /// Use this for the readiness probe.
        ///
        /// After a start, this is false until the node has caught up or its lost replicas are rebuilt, and until all
        /// other replicas are up. As an exception, an instance does not wait for missing instances while no other
        /// instance is ready. Once true, the value no longer depends on the other instances, so stopping one instance
        /// does not take the remaining ones out of service. It is false while the node stops or leaves the cluster.
        public var isReadyForRollout: Bool { rolloutObstacle == nil }

        /// Whether the node has a cluster map.
        let hasJoined: Bool

        /// Creates the health status.
        /// - Parameter obstacle: why a rollout must wait although the node is ready.
        init(isReady: Bool, problems: [Problem], obstacle: String? = nil, hasJoined: Bool = false) {
            self.isReady = isReady
            self.problems = problems
            self.hasJoined = hasJoined
            rolloutObstacle = isReady ? obstacle : problems.map(\.description).joined(separator: "; ")
        }
    }
}
