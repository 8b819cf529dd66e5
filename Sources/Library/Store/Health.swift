extension StoreNode {
    /// A node's view of its own health. `kv status` shows that of the whole cluster.
    public struct Health: Hashable, Sendable {
        /// Something that limits the node.
        public struct Problem: Hashable, Sendable, CustomStringConvertible {
            /// A stable code: one of the `reason_codes` of the node's `/health`, such as `storage_failed`,
            /// `storage_degraded`, `disk_stalled` or `backend_corrupt`. While the node starts and after it has stopped,
            /// the code is `not_running`, preceded by `disk_full` or `backend_corrupt` if that delays the start.
            public let code: String
            /// The problem as a sentence.
            public let description: String
        }

        /// Whether the node can serve calls, which suits a readiness probe. A ready node can still have problems.
        public let isReady: Bool
        /// Causes come before their effects. Empty if the node is healthy.
        public let problems: [Problem]

        var hasJoined = false
    }
}
