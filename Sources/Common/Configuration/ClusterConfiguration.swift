public import KVProtocols

/// The validated configuration of a whole cluster, as one JSON file describes it. All defaults are filled in, and all
/// values are in range and consistent with each other. Each process selects its section by name. Immutable; created by
/// `load`.
public struct ClusterConfiguration: Hashable, Sendable {
    /// The cluster's name: 1 to 63 characters of `a-z0-9-`.
    public let name: String
    /// The number of partitions: a power of two from 1 to 16384, fixed when the cluster is created. Defaults to 64.
    public let partitions: Int
    /// The replication policy. Defaults to three replicas with majority quorums. A smaller cluster has fewer replicas
    /// until more nodes join.
    public let policy: ReplicationPolicy
    /// The interval between a node's heartbeats to the controller. Defaults to 500 ms.
    public let heartbeat: Duration
    /// The time without a heartbeat after which a node is considered down. It must be more than twice `heartbeat`.
    /// Defaults to 3 s.
    public let failAfter: Duration
    /// The downtime after which a node's replicas are rebuilt on other nodes. Defaults to 5 s.
    public let replaceAfter: Duration
    /// How long the controller of a new cluster waits for all nodes. After that, it creates the first cluster map from
    /// the nodes that are present, if there are enough for the policy. Defaults to 10 s.
    public let bootstrapWait: Duration
    /// The factor, from 1 to 10, by which a node extends its election and link timeouts.
    package let timeoutScale: Int
    /// Whether servers may listen on addresses that other machines can reach, without TLS or authentication.
    public let allowInsecureNetwork: Bool
    /// The directory with the certificates and tokens that `kv security init` creates. A relative path is relative to
    /// the working directory of the process. Setting this enables TLS between processes and with clients, and requires
    /// clients to present a token. `nil` disables both TLS and tokens.
    public let securityDirectory: String?
    /// Whether nodes may use a backend whose `capabilities.durable` is `false`. Such a backend loses acknowledged
    /// writes when enough processes exit. Code that opens a backend must check this setting.
    public let allowVolatileStorage: Bool
    /// Whether a second replica confirms a key's version before a read or a condition relies on it.
    public let verifyReads: Bool
    /// Whether processes without data may create a new cluster. Defaults to whether every address is on loopback.
    package let allowBootstrap: Bool
    /// Whether a partition may have at most one replica in each zone.
    package let isolateZones: Bool
    /// Additional host names that clients use to reach this cluster, such as a proxy's name. The hosts of the
    /// configured addresses need not be listed. The names are in lowercase and have no port. Empty by default.
    public let hosts: [String]
    /// The origins of web pages that may use the API, in the form in which browsers send them.
    package let allowedOrigins: [String]
    /// The settings of `cluster.limits`. Each node's `limits` already includes them.
    let sharedLimits: [String: Int]
    /// The separate controller process; `nil` if the controller is embedded in the nodes.
    public let controller: ControllerConfiguration?
    /// The nodes in the order of the file: at least one, with unique names.
    public let nodes: [NodeConfiguration]

    /// The names that are accepted in a request's `Host` header: `hosts`, and the host of every address and URL.
    /// O(nodes).
    public var acceptedHosts: [String] {
        let listeners = [controller?.listen] + nodes.map(\.control?.listen)
        let addresses = listeners.compactMap { $0 } + controlAddresses + nodes.flatMap { [$0.listen, $0.advertise] }
        let urls = consoleURLs + nodes.map(\.publicURL) + allowedOrigins
        return hosts + addresses.map(\.host) + urls.compactMap(NetworkAddress.host(ofURL:))
    }

    /// The addresses at which nodes look for the controller: the separate process first, then the control ports. Never
    /// empty.
    public var controlAddresses: [NetworkAddress] {
        ([controller?.advertise] + nodes.map(\.control?.advertise)).compactMap { $0 }
    }

    /// The public URL of each of `controlAddresses`.
    public var consoleURLs: [String] { ([controller?.publicURL] + nodes.map(\.control?.publicURL)).compactMap { $0 } }

    /// Returns the node with this name, if any. O(nodes).
    public func node(named name: String) -> NodeConfiguration? { nodes.first { $0.name == name } }
}

/// The configuration of a separate controller process.
public struct ControllerConfiguration: Hashable, Sendable {
    /// The address on which the controller's HTTP server listens.
    public let listen: NetworkAddress
    /// The address at which nodes reach the controller. Defaults to `listen`.
    public let advertise: NetworkAddress
    /// The URL for browsers, without a trailing slash. Defaults to `advertise` with the scheme `http`, or `https` if
    /// TLS is enabled.
    public let publicURL: String
    /// The backend that stores the cluster map and the cluster's event log.
    public let backend: BackendConfiguration
    public let log: LogConfiguration
}

/// The port on which a node serves the web console and the admin API.
public struct ControlPortConfiguration: Hashable, Sendable {
    public let listen: NetworkAddress
    /// The address at which other nodes reach this port.
    public let advertise: NetworkAddress
    /// The URL for browsers and clients, without a trailing slash.
    public let publicURL: String
}

/// A port on which a node serves one database to Redis clients.
public struct RedisConfiguration: Hashable, Sendable {
    public let listen: NetworkAddress
    /// The address at which clients reach this port, as reported in Sentinel replies. Defaults to `listen`.
    public let advertise: NetworkAddress
    /// The database's name: 1 to 32 characters of `a-z0-9_-`. Listeners with the same name serve the same data.
    /// Defaults to `redis`.
    public let database: String
    /// How long a command waits for its outcome. Defaults to 1.5 s.
    public let timeout: Duration
}

/// The configuration of one node.
public struct NodeConfiguration: Hashable, Sendable {
    /// The node's name: 1 to 63 characters of `a-z0-9-`.
    public let name: String
    /// The address on which the node's HTTP server listens.
    public let listen: NetworkAddress
    /// The address on which the node listens for its peers.
    public let peerListen: NetworkAddress
    /// The address at which the controller and other nodes reach the node's HTTP server. Defaults to `listen`.
    public let advertise: NetworkAddress
    /// The address at which peers reach the node. Defaults to `peerListen`.
    public let peerAdvertise: NetworkAddress
    /// The URL for browsers and clients, without a trailing slash. Defaults to `advertise` with the scheme `http`, or
    /// `https` if TLS is enabled.
    public let publicURL: String
    /// The control port; `nil` for a node that cannot host the controller.
    public let control: ControlPortConfiguration?
    /// At most 16 Redis listeners; none by default.
    public let redis: [RedisConfiguration]
    /// The node's failure domain. A partition's replicas are placed in different zones if there are enough zones. If
    /// empty, the node is in a zone of its own.
    public let zone: String
    /// The node's share of replicas and leaders relative to other nodes, from 1 to 10,000. Defaults to 100.
    public let weight: Int
    /// The number of event loops dedicated to clients. If `nil`, it is derived from the number of cores.
    package let httpThreads: Int?
    public let backend: BackendConfiguration
    public let limits: LimitsConfiguration
    public let log: LogConfiguration
}

/// The type, location and options of a backend.
public struct BackendConfiguration: Hashable, Sendable {
    /// The `type` of one of the factories that were passed to `load`.
    public let type: String
    /// The data directory. A relative path is relative to the working directory of the process, not to the file.
    public let path: String
    /// The shared library of a plugin backend, as a bare name or a path. A relative path is relative to the working
    /// directory. `nil` for other backend types.
    public let library: String?
    /// The options with which the backend is opened. Contains only names that the factory knows. For a plugin, it also
    /// contains `library`, as the option of that name. The backend interprets the values.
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

/// The resource limits of one node.
public struct LimitsConfiguration: Hashable, Sendable {
    /// The maximum size of a value that a client may write, in bytes. Defaults to 1 MiB; at most 64 MiB.
    public let maxValueBytes: Int
    /// The maximum size of a request body, in bytes. It is large enough for a value of `maxValueBytes` as base64 in
    /// JSON. Defaults to 2 × `maxValueBytes` + 1 MiB.
    public let maxBodyBytes: Int
    /// The size limit of the overlay (write buffer), in bytes of unflushed records. Writers wait while the limit is
    /// exceeded. Defaults to 64 MiB or 4 × `maxValueBytes`, whichever is larger.
    public let overlayBytes: Int
    /// The size of one preallocated journal file. Defaults to 16 MiB or 2 × `maxValueBytes`, whichever is larger.
    public let journalSegmentBytes: Int
    /// The maximum number of concurrent requests; more are rejected with status 503. Defaults to 4096.
    public let maxInflight: Int
    /// The rate at which the scrub (the background check for corruption) reads the backend, in bytes per second. Each
    /// record counts as its size plus 8 KiB. Defaults to 4 MiB; 0 disables the scrub.
    public let scrubBytesPerSecond: Int
    /// The minimum time from the start of one scrub pass to the next.
    public let scrubInterval: Duration
    /// The disk space reserved for deletes and repairs, in bytes. While the data directory's disk has less free space
    /// than this, the partitions that the node leads reject all client writes except deletes. Defaults to 128 MiB; 0
    /// disables the reserve.
    public let diskReserveBytes: Int
    /// The maximum number of concurrent watches and other event streams; more are rejected with status 503. Defaults to
    /// 32,768. If the value is above 4,096, the node lowers it as needed to fit the machine's memory and open file
    /// limit.
    public let maxStreams: Int
    static let defaultMaxStreams: Int = 32_768
    /// The idle timeout of connections, which must exceed the idle timeouts of proxies and clients. Defaults to 120 s.
    public let keepAlive: Duration
    /// The memory for requests, responses, Redis, backups and the write buffer, in bytes. If `nil`, which is the
    /// default, the node derives it from the machine's memory.
    public let memoryBytes: Int?
    /// The maximum size of a value that a Redis client may write, in bytes; at most 8 MiB. Defaults to the smallest of
    /// 8 MiB, half of `overlayBytes`, and `maxValueBytes` if that is set explicitly.
    public let maxRedisValueBytes: Int
    /// How long the Redis scripts of one command or transaction may run in the partitions that this node leads.
    /// Defaults to 5 s.
    public let redisScriptTimeout: Duration
}

/// The log level and format of a process.
public struct LogConfiguration: Hashable, Sendable {
    /// The lowest level that is logged. Defaults to `notice`.
    public let level: Level
    /// The format of log lines. Defaults to `text`.
    public let format: Format

    public enum Level: String, Hashable, Sendable, CaseIterable {
        case trace, debug, info, notice, warning, error, critical
    }

    public enum Format: String, Hashable, Sendable, CaseIterable {
        /// Human-readable lines.
        case text
        /// One JSON object per line.
        case json
    }
}
