/// How a node is started. The cluster map includes this so that, when a node is down, the controller can tell the
/// operator which commands to run.
package struct NodeLaunch: Hashable, Sendable, Codable {
    /// The absolute path of the data directory.
    package let directory: String
    /// The arguments of `kv node`; `nil` for a node that is embedded in an application.
    package let arguments: [String]?
    /// Whether the node joined with `kv node --join`.
    package let isJoined: Bool
    /// Whether the node would create a cluster if it started with an empty directory.
    package let mayCreateCluster: Bool
    /// The directory in which the node must be started, if `arguments` leave a path relative.
    package var workingDirectory: String?
    /// The backend's type and the weight, for a replacement of the node. The controller takes them from the heartbeat,
    /// because a running node can change its backend.
    package var backend: String?
    package var weight: Int?

    package init(directory: String, arguments: [String]?, isJoined: Bool, mayCreateCluster: Bool) {
        self.directory = directory
        self.arguments = arguments
        self.isJoined = isJoined
        self.mayCreateCluster = mayCreateCluster
    }

    private enum CodingKeys: String, CodingKey {
        case directory, arguments, backend, weight
        case workingDirectory = "working_directory"
        case isJoined = "joined"
        case mayCreateCluster = "may_create_cluster"
    }
}
