// Requests and responses of the admin API.

/// `GET` and `PUT /policy`.
package struct PolicyDocument: Codable, Hashable, Sendable {
    /// The body of `PUT /policy`. Absent quorums default to majorities.
    package struct UpdateBody: Codable, Hashable, Sendable {
        package var replicas: Int
        package var writeQuorum: Int?
        package var readQuorum: Int?

        package init(replicas: Int, writeQuorum: Int?, readQuorum: Int?) {
            self.replicas = replicas
            self.writeQuorum = writeQuorum
            self.readQuorum = readQuorum
        }

        private enum CodingKeys: String, CodingKey {
            case replicas
            case writeQuorum = "write_quorum"
            case readQuorum = "read_quorum"
        }
    }

    /// Where the policy was set.
    package struct Source: OpenEnum {
        package let rawValue: String
        package init(rawValue: String) { self.rawValue = rawValue }

        /// `kv policy` or `PUT /policy`.
        package static let command: Source = "command"
        /// `cluster.replication` of the controller's configuration, or its default.
        package static let configuration: Source = "configuration"
    }

    package var replicas: Int
    package var writeQuorum: Int
    package var readQuorum: Int
    package var source: Source
    /// The number of nodes that may hold replicas.
    package var nodes: Int
    /// The number of partitions that do not match the policy yet, or are moving.
    package var partitionsLeft: Int
    /// Explains what a pending policy change is waiting for; absent if no change is pending.
    package var pending: String?
    /// Explains why the policy in the configuration is not applied, and gives the command that applies it. Present if
    /// that policy differs from the one in this document.
    package var unapplied: String?

    package init(
        replicas: Int, writeQuorum: Int, readQuorum: Int, source: Source, nodes: Int, partitionsLeft: Int
    ) {
        self.replicas = replicas
        self.writeQuorum = writeQuorum
        self.readQuorum = readQuorum
        self.source = source
        self.nodes = nodes
        self.partitionsLeft = partitionsLeft
    }

    private enum CodingKeys: String, CodingKey {
        case replicas, source, nodes, pending, unapplied
        case writeQuorum = "write_quorum"
        case readQuorum = "read_quorum"
        case partitionsLeft = "partitions_left"
    }
}

/// `GET /upgrade` and `POST /upgrade/finish`.
package struct UpgradeDocument: Codable, Hashable, Sendable {
    /// The cluster level: the version of the wire and disk formats in use.
    package var level: Int
    /// The highest level that the controller's release supports.
    package var newest: Int
    package var finished: Bool
    /// Nodes that have not sent a heartbeat with the new release yet.
    package var waitingFor: [String]

    package init(level: Int, newest: Int, finished: Bool, waitingFor: [String]) {
        self.level = level
        self.newest = newest
        self.finished = finished
        self.waitingFor = waitingFor
    }

    private enum CodingKeys: String, CodingKey {
        case level, newest, finished
        case waitingFor = "waiting_for"
    }
}

/// `GET` and `POST /recover`.
package struct RecoveryDocument: Codable, Hashable, Sendable {
    package struct Node: Codable, Hashable, Sendable {
        package struct State: OpenEnum {
            package let rawValue: String
            package init(rawValue: String) { self.rawValue = rawValue }

            package static let responded: State = "answered"
            /// The node's data directory was restored from an older copy. The node resyncs each partition that is
            /// complete on other replicas.
            package static let restoredFromCopy: State = "put_back"
            /// The node has not responded to the recovery.
            package static let silent: State = "silent"
            /// The node claims to have data, but is not known to belong to the cluster. The operator must include it in
            /// the recovery or exclude it.
            package static let unverified: State = "unverified"
            /// The node's response is ignored.
            package static let excluded: State = "excluded"
        }

        package var name: String
        package var state: State
        package var mapEpoch: UInt64?
        package var keys: UInt64?
        /// Set if the node is `silent`, but a process without data is running under the node's name. The operator need
        /// not stop that process.
        package var empty: Bool?
        /// Set if the node counts as `silent` because its storage has failed, although it is running.
        package var failed: Bool?
        /// The `host:port` at which clients reach the node, according to the map.
        package var address: String?

        package init(name: String, state: State, mapEpoch: UInt64? = nil, keys: UInt64? = nil) {
            self.name = name
            self.state = state
            self.mapEpoch = mapEpoch
            self.keys = keys
        }

        private enum CodingKeys: String, CodingKey {
            case name, state, keys, empty, failed, address
            case mapEpoch = "map_epoch"
        }
    }

    package var cluster: String
    /// Whether the recovery has been performed. If `false`, this document describes the plan.
    package var done: Bool
    /// Whether the cluster needs a recovery.
    package var needed: Bool
    /// The cluster level. After the recovery, only binaries that support this level can be started.
    package var level: Int
    package var nodes: [Node]
    package var partitions: Int
    /// The partitions whose newest writes may be missing, and in which deleted keys may reappear.
    package var incomplete: [Int]
    /// The partitions in `incomplete` that have no complete replica left, so that any key may be missing. Absent if
    /// empty.
    package var lost: [Int]?
    /// Partitions that have every acknowledged write, but too few intact replicas for a quorum. Absent if empty.
    package var withoutQuorum: [Int]?
    /// The nodes that must be stopped, because they could still serve the recovered partitions or run a controller.
    package var nodesToStop: [String]
    /// The plan's ID, derived from the data losses and the nodes to stop. A request that gives this ID runs only if the
    /// plan is unchanged.
    package var plan: String?
    /// The nodes that know that an earlier recovery has dropped them from the cluster. Absent if empty.
    package var leftBehind: [String]?
    /// The assumption on which the reported data loss is based, as text for the operator: for example, that no
    /// responding node was restored from a copy unnoticed. Absent if every partition is already in `incomplete`.
    package var assumption: String?
    package var advice: [AdviceDocument]?

    /// `nodesToStop` as text for the operator. A node whose name is in use by a responding process appears as "the
    /// earlier process of NAME": the process to stop is the one that uses the node's previous data directory.
    package var processesToStop: String {
        nodesToStop.map { name in
            let isRunning: Bool = nodes.contains {
                $0.name == name && ([.responded, .restoredFromCopy].contains($0.state) || $0.empty == true)
            }
            return isRunning ? "the earlier process of \(name)" : name
        }.joined(separator: ", ")
    }

    package init(
        cluster: String, done: Bool, needed: Bool, level: Int, nodes: [Node], partitions: Int, incomplete: [Int],
        nodesToStop: [String]
    ) {
        self.cluster = cluster
        self.done = done
        self.needed = needed
        self.level = level
        self.nodes = nodes
        self.partitions = partitions
        self.incomplete = incomplete
        self.nodesToStop = nodesToStop
    }

    private enum CodingKeys: String, CodingKey {
        case cluster, done, needed, level, nodes, partitions, incomplete, lost, plan, assumption, advice
        case leftBehind = "left_behind"
        case withoutQuorum = "without_quorum"
        case nodesToStop = "must_be_off"
    }
}

/// `POST /controller/retire`.
package struct RetirementDocument: Codable, Hashable, Sendable {
    package var retired = true

    package init() {}
}

/// `POST /bootstrap`. Exactly one field is present.
package struct BootstrapDocument: Codable, Hashable, Sendable {
    package var clusterID: String?
    /// Why there is no cluster yet.
    package var waiting: String?

    package init(clusterID: String) { self.clusterID = clusterID }
    package init(waiting: String) { self.waiting = waiting }

    private enum CodingKeys: String, CodingKey {
        case waiting
        case clusterID = "cluster_id"
    }
}

/// `POST /alarm/acknowledge`.
package struct AcknowledgedDocument: Codable, Hashable, Sendable {
    /// The nodes whose failure had raised the alarm.
    package var acknowledged: [String]

    package init(acknowledged: [String]) { self.acknowledged = acknowledged }
}

/// The response to `POST /nodes/{name}/drain` and similar requests. The request has been stored, and the moves happen
/// asynchronously.
package struct AcceptedDocument: Codable, Hashable, Sendable {
    package var node: String
    /// The action that was accepted: `drain`, `undrain`, `remove`, `hand-over` or `compact`.
    package var accepted: String

    package init(node: String, accepted: String) {
        self.node = node
        self.accepted = accepted
    }
}

/// `GET /nodes/{name}/dispensable`: whether the node's peers have all its data and can serve without it.
package struct DispensableDocument: Codable, Hashable, Sendable {
    package var dispensable: Bool
    /// The reason that the node is still needed; absent if it is dispensable.
    package var reason: String?

    /// - Parameter obstacle: the reason that the node is still needed.
    package init(obstacle: String?) {
        dispensable = obstacle == nil
        reason = obstacle
    }
}
