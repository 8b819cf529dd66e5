public import KVProtocols

/// A whole cluster as one JSON file describes it, checked and complete: every default is filled in, every value is
/// within its limits and fits the others. Each process picks its part by name. Immutable; made by `load`.
public struct ClusterConfiguration: Hashable, Sendable {
    /// 1 to 63 characters of `a-z0-9-`.
    public let name: String
    /// A power of two from 1 to 16384; fixed when the cluster is created. 64 unless configured.
    public let partitions: Int
    /// Three replicas with majorities as quorums unless configured. With fewer nodes there are fewer until more join.
    public let policy: ReplicationPolicy
    /// How often a node reports to the controller. 500 ms unless configured.
    public let heartbeat: Duration
    /// The silence after which a node counts as down. More than twice `heartbeat`; 3 s unless configured.
    public let failAfter: Duration
    /// The downtime after which a node's replicas get substitutes. 5 s unless configured.
    public let replaceAfter: Duration
    /// How long the controller of a new cluster waits for all nodes before it makes the first map from those that are
    /// there, if they are enough for the policy. 10 s unless configured.
    public let bootstrapWait: Duration
    /// Whether servers may listen where other machines can reach them, although nothing is encrypted or authenticated.
    public let allowInsecureNetwork: Bool
    /// The folder with certificates and tokens that `kv security init` creates; a relative path is relative to the
    /// working directory of the process. It turns on encryption between processes and with clients, and clients need a
    /// token. `nil`: neither.
    public let securityFolder: String?
    /// Whether nodes may use a backend whose `capabilities.durable` is `false`, with which acknowledged writes are lost
    /// when enough processes end. Code that opens a backend must check this.
    public let allowVolatileStorage: Bool
    /// Whether a second replica confirms the versions on which reads and conditions are decided.
    public let verifyReads: Bool
    /// Whether processes without data may create a new cluster.
    package let allowBootstrap: Bool
    /// Whether nodes with the same zone count as one node for the placement of replicas.
    package let isolateZones: Bool
    /// Names under which clients reach the servers of this cluster, beside those in its addresses: a proxy's, say. Host
    /// names without a port, in lower case; none unless configured.
    public let hosts: [String]
    /// The separate controller process; `nil` if the controller is embedded in the nodes.
    public let controller: ControllerConfiguration?
    /// The nodes in the order of the file: at least one, with unique names.
    public let nodes: [NodeConfiguration]

    /// The names that requests may have in `Host`: `hosts`, and those of every address and URL. O(nodes).
    public var acceptedHosts: [String] {
        let listeners = [controller?.listen] + nodes.map(\.control?.listen)
        let addresses = listeners.compactMap { $0 } + controlAddresses + nodes.flatMap { [$0.listen, $0.advertise] }
        let urls = consoleURLs + nodes.map(\.publicURL)
        return hosts + addresses.map(\.host) + urls.compactMap(NetworkAddress.host(ofURL:))
    }

    /// Where nodes look for the controller: the separate process first, then the control ports. Never empty.
    public var controlAddresses: [NetworkAddress] {
        ([controller?.advertise] + nodes.map(\.control?.advertise)).compactMap { $0 }
    }

    /// The public URL of each of `controlAddresses`.
    public var consoleURLs: [String] { ([controller?.publicURL] + nodes.map(\.control?.publicURL)).compactMap { $0 } }

    /// O(nodes).
    public func node(named name: String) -> NodeConfiguration? { nodes.first { $0.name == name } }
}

/// The controller's part.
public struct ControllerConfiguration: Hashable, Sendable {
    /// Where its HTTP server listens.
    public let listen: NetworkAddress
    /// Where nodes reach it. `listen` unless configured.
    public let advertise: NetworkAddress
    /// Where browsers reach it, without a slash at the end. `http://` and `advertise` unless configured.
    public let publicURL: String
    /// Where it keeps the cluster map and the events.
    public let backend: BackendConfiguration
    public let log: LogConfiguration
}

/// The port on which a node serves the web console and the admin API.
public struct ControlPortConfiguration: Hashable, Sendable {
    public let listen: NetworkAddress
    /// Where other nodes reach it.
    public let advertise: NetworkAddress
    /// Where browsers and clients reach it, without a trailing slash.
    public let publicURL: String
}

/// A port on which a node serves one database to Redis clients.
public struct RedisConfiguration: Hashable, Sendable {
    public let listen: NetworkAddress
    /// Where clients reach it; Sentinel replies contain this address. `listen` unless configured.
    public let advertise: NetworkAddress
    /// 1 to 32 characters of `a-z0-9_-`. Listeners with the same name serve the same data. `redis` unless configured.
    public let database: String
    /// How long a command waits for its outcome. 1.5 s unless configured.
    public let timeout: Duration
}

/// One node's part.
public struct NodeConfiguration: Hashable, Sendable {
    /// 1 to 63 characters of `a-z0-9-`.
    public let name: String
    /// Where its HTTP server listens.
    public let listen: NetworkAddress
    /// Where it listens for its peers.
    public let peerListen: NetworkAddress
    /// Where the controller and other nodes reach its HTTP server. `listen` unless configured.
    public let advertise: NetworkAddress
    /// Where peers reach it. `peerListen` unless configured.
    public let peerAdvertise: NetworkAddress
    /// Where browsers and clients reach it, without a slash at the end. `http://` and `advertise` unless configured.
    public let publicURL: String
    /// `nil` for a node that cannot host the controller.
    public let control: ControlPortConfiguration?
    /// At most 16 Redis listeners; none unless configured.
    public let redis: [RedisConfiguration]
    /// Replicas are kept in different zones where there are enough. Empty: a zone of its own.
    public let zone: String
    /// The node's share of replicas and leaders compared with other nodes, 1 to 10,000. 100 unless configured.
    public let weight: Int
    /// The number of event loops for clients alone; `nil`: derived from the number of cores.
    package let httpThreads: Int?
    public let backend: BackendConfiguration
    public let limits: LimitsConfiguration
    public let log: LogConfiguration
}

/// Which storage engine, and where.
public struct BackendConfiguration: Hashable, Sendable {
    /// The `type` of one of the factories that `load` was given.
    public let type: String
    /// The data folder. A relative path is relative to the working directory of the process, not to the file.
    public let path: String
    /// The shared library of a type that comes out of one: a bare name, or a path, which if relative is relative to the
    /// working directory. `nil` for other types.
    public let library: String?
    /// Only names that the factory knows, and `library` if there is one: what a backend is opened with. What the
    /// values mean is the engine's business.
    public let options: [String: OptionValue]

    init(type: String, path: String, library: String? = nil, options: [String: OptionValue]) {
        self.type = type
        self.path = path
        self.library = library
        var options = options
        if let library { options[BackendFactory.libraryOption] = .string(library) }
        self.options = options
    }
}

/// What one node bounds.
public struct LimitsConfiguration: Hashable, Sendable {
    /// The longest value that a client may write, in bytes. 1 MiB unless configured, at most 64 MiB.
    public let maxValueBytes: Int
    /// The longest body of a request, in bytes: room for a value of `maxValueBytes` as base64 in JSON.
    /// Twice `maxValueBytes` and 1 MiB more unless configured.
    public let maxBodyBytes: Int
    /// How many bytes of records may wait in memory for the backend; beyond it writers wait. 64 MiB unless configured.
    public let overlayBytes: Int
    /// The size of one preallocated file of the journal. 16 MiB unless configured.
    public let journalSegmentBytes: Int
    /// How many requests may be in progress at once; more are refused with status 503. 4096 unless configured.
    public let maxInflight: Int
    /// How much of the backend the scrub reads, in bytes per second; each record counts 8 KiB more than its size. 4 MiB
    /// unless configured; 0: no scrub.
    public let scrubBytesPerSecond: Int
    /// The minimum time from the start of one scrub pass to the next.
    public let scrubInterval: Duration
    /// The free disk space under the data folder, in bytes, below which this node refuses clients' writes other than
    /// deletes where it leads, so that deletes and repairs have room. 128 MiB unless configured; 0: none.
    public let diskReserveBytes: Int
    /// The limit of concurrent watches; more are rejected with status 503. 32,768 unless configured. A limit above
    /// 4,096 is lowered to fit the machine.
    public let maxStreams: Int
    static let standardStreams: Int = 32_768
    /// The idle timeout of connections, which must exceed that of proxies and clients. 120 s unless configured.
    public let keepAlive: Duration
    /// The memory for requests, responses, Redis, backups and the write buffer, in bytes. `nil` unless configured: the
    /// node then derives it from its machine.
    public let memoryBytes: Int?
    /// The longest value that a Redis client may write, in bytes, at most 8 MiB. Unless configured, it equals a
    /// configured `maxValueBytes`, or else 8 MiB.
    public let maxRedisValueBytes: Int
    /// How long the Redis scripts of one command or transaction may run where this node leads. 5 s unless configured.
    public let redisScriptTimeout: Duration
}

/// What a process logs, and how.
public struct LogConfiguration: Hashable, Sendable {
    /// The lowest level that is written. Notice unless configured.
    public let level: Level
    /// Text unless configured.
    public let format: Format

    public enum Level: String, Hashable, Sendable, CaseIterable {
        case trace, debug, info, notice, warning, error, critical
    }

    public enum Format: String, Hashable, Sendable, CaseIterable {
        /// Lines for a person.
        case text
        /// One JSON object a line, for a machine.
        case json
    }
}
