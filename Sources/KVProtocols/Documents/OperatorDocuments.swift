// Answers to what operators ask and change.

/// `GET` and `PUT /policy`.
package struct PolicyDocument: Codable, Hashable, Sendable {
    /// The body of `PUT /policy`. Absent quorums default to majorities.
    package struct Wanted: Codable, Hashable, Sendable {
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

    package struct Source: DocumentWord {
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
    /// The number of partitions that have other sizes, or are in the middle of a move.
    package var partitionsLeft: Int
    /// What a pending policy change is waiting for; absent when no change is pending.
    package var pending: String?
    /// Present if the configuration has another policy: why that is not applied, and the command that applies it.
    package var unapplied: String?

    package init(
        replicas: Int, writeQuorum: Int, readQuorum: Int, source: Source, nodes: Int, partitionsLeft: Int
    ) {
        (self.replicas, self.writeQuorum, self.readQuorum) = (replicas, writeQuorum, readQuorum)
        (self.source, self.nodes, self.partitionsLeft) = (source, nodes, partitionsLeft)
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
    /// The version of messages and stored data in the cluster.
    package var level: Int
    /// The highest level that the controller's release knows.
    package var newest: Int
    package var finished: Bool
    /// Nodes that have not sent a heartbeat with the new release yet.
    package var waitingFor: [String]

    package init(level: Int, newest: Int, finished: Bool, waitingFor: [String]) {
        (self.level, self.newest, self.finished, self.waitingFor) = (level, newest, finished, waitingFor)
    }

    private enum CodingKeys: String, CodingKey {
        case level, newest, finished
        case waitingFor = "waiting_for"
    }
}

/// `GET` and `POST /recover`.
package struct RecoveryDocument: Codable, Hashable, Sendable {
    package struct Node: Codable, Hashable, Sendable {
        package struct State: DocumentWord {
            package let rawValue: String
            package init(rawValue: String) { self.rawValue = rawValue }

            package static let answered: State = "answered"
            /// The node's folder is an older copy: where others have everything, it gets new copies from them.
            package static let putBack: State = "put_back"
            package static let silent: State = "silent"
            /// It claims to have data, but is not known to be a member. The operator must include or exclude it.
            package static let unverified: State = "unverified"
            /// Its response is ignored.
            package static let excluded: State = "excluded"
        }

        package var name: String
        package var state: State
        package var mapEpoch: UInt64?
        package var keys: UInt64?
        /// Set for a silent node if a process without data is running under its name. That process can stay up.
        package var empty: Bool?

        package init(name: String, state: State, mapEpoch: UInt64? = nil, keys: UInt64? = nil) {
            (self.name, self.state, self.mapEpoch, self.keys) = (name, state, mapEpoch, keys)
        }

        private enum CodingKeys: String, CodingKey {
            case name, state, keys, empty
            case mapEpoch = "map_epoch"
        }
    }

    package var cluster: String
    /// Whether the recovery has happened; otherwise this describes what would.
    package var done: Bool
    package var needed: Bool
    /// The cluster's level. Programs that don't know it can't be started afterwards.
    package var level: Int
    package var nodes: [Node]
    package var partitions: Int
    /// Partitions whose newest writes may be missing; deleted keys may come back in them.
    package var incomplete: [Int]
    /// Those of `incomplete` that have no complete replica left, so that any key may be missing. Absent if empty.
    package var lost: [Int]?
    /// Partitions that have every acknowledged write, but too few intact replicas for a quorum. Absent if empty.
    package var withoutQuorum: [Int]?
    /// Nodes that must be stopped, because they could still serve these partitions or run a controller.
    package var mustBeOff: [String]
    /// Identifies the losses and the nodes to stop, so that a request can be limited to this plan. Since 0.5.0.
    package var plan: String?
    /// The nodes that know that an earlier recovery has dropped them. Absent if empty.
    package var leftBehind: [String]?
    /// What the statement about losses takes for granted. Absent if it already expects a loss in every partition.
    package var assumption: String?
    package var advice: [AdviceDocument]?

    /// `mustBeOff` as text. A name that has responded stands for the process with its previous data directory.
    package var processesToStop: String {
        mustBeOff.map { name in
            let isRunning: Bool = nodes.contains {
                $0.name == name && ([.answered, .putBack].contains($0.state) || $0.empty == true)
            }
            return isRunning ? "the earlier process of \(name)" : name
        }.joined(separator: ", ")
    }

    package init(
        cluster: String, done: Bool, needed: Bool, level: Int, nodes: [Node], partitions: Int, incomplete: [Int],
        mustBeOff: [String]
    ) {
        (self.cluster, self.done, self.needed, self.level) = (cluster, done, needed, level)
        (self.nodes, self.partitions, self.incomplete, self.mustBeOff) = (nodes, partitions, incomplete, mustBeOff)
    }

    private enum CodingKeys: String, CodingKey {
        case cluster, done, needed, level, nodes, partitions, incomplete, lost, plan, assumption, advice
        case leftBehind = "left_behind"
        case withoutQuorum = "without_quorum"
        case mustBeOff = "must_be_off"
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
    package var acknowledged: [String]

    package init(acknowledged: [String]) { self.acknowledged = acknowledged }
}

/// The answer to `POST /nodes/{name}/drain` and the like: the intention is stored, the moves follow.
package struct AcceptedDocument: Codable, Hashable, Sendable {
    package var node: String
    /// `drain`, `undrain`, `remove`, `hand-over` or `compact`.
    package var accepted: String

    package init(node: String, accepted: String) { (self.node, self.accepted) = (node, accepted) }
}

/// `GET /nodes/{name}/dispensable`: whether the others have all that the node holds, and serve without it.
package struct DispensableDocument: Codable, Hashable, Sendable {
    package var dispensable: Bool
    /// Why not; absent when it is.
    package var reason: String?

    /// - Parameter obstacle: why the node can't be spared.
    package init(obstacle: String?) { (dispensable, reason) = (obstacle == nil, obstacle) }
}
