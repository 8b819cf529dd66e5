public import KVProtocols

/// The validated configuration of a whole cluster, as one JSON file describes it. All defaults are filled in, and all
/// values are in range and consistent with each other. Each process selects its section by name. Immutable; created by
/// `load`.
///
/// `schemaText` has the range and default of each setting. Most properties look up their setting on every access, so
/// do not read them for each request.
public struct ClusterConfiguration: Hashable, Sendable {
    let document: EffectiveSettings
    /// The replication policy. A cluster with too few nodes has fewer replicas until more nodes join.
    public let policy: ReplicationPolicy
    /// The separate controller process; `nil` if the controller is embedded in the nodes.
    public let controller: ControllerConfiguration?
    /// The nodes in the order of the file: at least one, with unique names.
    public let nodes: [NodeConfiguration]
    private let isOnLoopback: Bool

    init(_ document: EffectiveSettings, policy: ReplicationPolicy, isOnLoopback: Bool) {
        (self.document, self.policy, self.isOnLoopback) = (document, policy, isOnLoopback)
        let controller: EffectiveSettings = document.object("controller")
        self.controller = controller.boolean("embedded") ? nil : ControllerConfiguration(settings: controller)
        nodes = document.objects("nodes").map(NodeConfiguration.init)
    }

    var settings: EffectiveSettings { document.object("cluster") }

    /// The cluster's name, which is a valid DNS label.
    public var name: String { settings.string("name") }
    /// The number of partitions: a power of two, fixed when the cluster is created.
    public var partitions: Int { settings.integer("partitions") }
    /// The interval between a node's heartbeats to the controller.
    public var heartbeat: Duration { settings.duration("heartbeat_ms") }
    /// The time without a heartbeat after which a node is considered down. It is more than twice `heartbeat`.
    public var failAfter: Duration { settings.duration("fail_after_ms") }
    /// The downtime after which a node's replicas are rebuilt on other nodes.
    public var replaceAfter: Duration { settings.duration("replace_after_ms") }
    /// How long the controller of a new cluster waits for all nodes. After that, it creates the first cluster map from
    /// the nodes that are present, if there are enough for the policy.
    public var bootstrapWait: Duration { settings.duration("bootstrap_wait_ms") }
    /// The factor by which a node extends its election and link timeouts.
    package var timeoutScale: Int { settings.integer("timeout_scale") }
    /// Whether servers may listen on addresses that other machines can reach, without TLS or authentication.
    public var allowInsecureNetwork: Bool { settings.boolean("allow_insecure_network") }
    /// The directory with the certificates and tokens that `kv security init` creates. A relative path is relative to
    /// the working directory of the process. `nil` disables both TLS and tokens.
    public var securityDirectory: String? { settings["security_folder"]?.string }
    /// Whether nodes may use a backend whose `capabilities.durable` is `false`. Such a backend loses acknowledged
    /// writes when enough processes exit. Code that opens a backend must check this setting.
    public var allowVolatileStorage: Bool { settings.boolean("allow_volatile_storage") }
    /// Whether a second replica confirms a key's version before a read or a condition relies on it.
    public var verifyReads: Bool { settings.boolean("verify_reads") }
    /// Whether processes without data may create a new cluster. The default is not part of `json`, because it would
    /// stay true in a copy that gets the addresses of real machines.
    package var allowBootstrap: Bool { settings["allow_bootstrap"]?.boolean ?? isOnLoopback }
    /// Whether a partition may have at most one replica in each zone.
    package var isolateZones: Bool { settings.boolean("isolate_zones") }
    /// Additional host names that clients use to reach this cluster, in lowercase and without a port.
    public var hosts: [String] { settings.strings("hosts") }
    /// The origins of web pages that may use the API, in the form in which browsers send them.
    package var allowedOrigins: [String] { settings.strings("allowed_origins") }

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
    let settings: EffectiveSettings

    /// The address on which the controller's HTTP server listens.
    public var listen: NetworkAddress { settings.address("listen") }
    /// The address at which nodes reach the controller.
    public var advertise: NetworkAddress { settings.address("advertise") }
    /// The URL for browsers, without a trailing slash.
    public var publicURL: String { settings.string("public_url") }
    /// The backend that stores the cluster map and the cluster's event log.
    public var backend: BackendConfiguration { BackendConfiguration(settings.object("backend")) }
    public var log: LogConfiguration { LogConfiguration(settings.object("log")) }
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
    let settings: EffectiveSettings

    public var listen: NetworkAddress { settings.address("listen") }
    /// The address at which clients reach this port, as reported in Sentinel replies.
    public var advertise: NetworkAddress { settings.address("advertise") }
    /// The database's name. Listeners with the same name serve the same data.
    public var database: String { settings.string("database") }
    /// How long a command waits for its outcome.
    public var timeout: Duration { settings.duration("timeout_ms") }
}

/// The configuration of one node.
public struct NodeConfiguration: Hashable, Sendable {
    let settings: EffectiveSettings

    /// The node's name. It is a valid DNS label, so that it can also name a container or machine.
    public var name: String { settings.string("name") }
    /// The address on which the node's HTTP server listens.
    public var listen: NetworkAddress { settings.address("listen") }
    /// The address on which the node listens for its peers.
    public var peerListen: NetworkAddress { settings.address("peer_listen") }
    /// The address at which the controller and other nodes reach the node's HTTP server.
    public var advertise: NetworkAddress { settings.address("advertise") }
    /// The address at which peers reach the node.
    public var peerAdvertise: NetworkAddress { settings.address("peer_advertise") }
    /// The URL for browsers and clients, without a trailing slash.
    public var publicURL: String { settings.string("public_url") }
    public var redis: [RedisConfiguration] { settings.objects("redis").map(RedisConfiguration.init) }
    /// The node's failure domain. A partition's replicas are placed in different zones if there are enough zones. If
    /// empty, the node is in a zone of its own.
    public var zone: String { settings["zone"]?.string ?? "" }
    /// The node's share of replicas and leaders relative to other nodes.
    public var weight: Int { settings.integer("weight") }
    /// The number of event loops dedicated to clients. If `nil`, it is derived from the number of cores.
    package var httpThreads: Int? { settings["http_threads"]?.integer }
    public var backend: BackendConfiguration { BackendConfiguration(settings.object("backend")) }
    public var limits: LimitsConfiguration { LimitsConfiguration(settings: settings.object("limits")) }
    public var log: LogConfiguration { LogConfiguration(settings.object("log")) }

    /// The control port; `nil` for a node that cannot host the controller.
    public var control: ControlPortConfiguration? {
        guard settings["control_listen"] != nil else { return nil }
        return ControlPortConfiguration(
            listen: settings.address("control_listen"), advertise: settings.address("control_advertise"),
            publicURL: settings.string("control_url"))
    }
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

extension BackendConfiguration {
    init(_ settings: EffectiveSettings) {
        let options = (settings["options"]?.members ?? []).compactMap { member in
            member.node.value.option.map { (member.name, $0) }
        }
        self.init(
            type: settings.string("type"), path: settings.string("path"), library: settings["library"]?.string,
            options: Dictionary(uniqueKeysWithValues: options))
    }
}

/// The resource limits of one node. Sizes are in bytes.
public struct LimitsConfiguration: Hashable, Sendable {
    let settings: EffectiveSettings

    /// The maximum size of a value that a client may write.
    public var maxValueBytes: Int { settings.integer("max_value_bytes") }
    /// The maximum size of a value that a Redis client may write.
    public var maxRedisValueBytes: Int { settings.integer("max_redis_value_bytes") }
    /// The maximum size of a request body. It is large enough for a value of `maxValueBytes` as base64 in JSON.
    public var maxBodyBytes: Int { settings.integer("max_body_bytes") }
    /// The size limit of the overlay (write buffer). Writers wait while the unflushed records exceed it.
    public var overlayBytes: Int { settings.integer("overlay_bytes") }
    /// The size of one preallocated journal file.
    public var journalSegmentBytes: Int { settings.integer("journal_segment_bytes") }
    /// The maximum number of concurrent requests; more are rejected with status 503.
    public var maxInflight: Int { settings.integer("max_inflight") }
    /// The rate at which the scrub (the background check for corruption) reads the backend; 0 disables the scrub.
    public var scrubBytesPerSecond: Int { settings.integer("scrub_bytes_per_second") }
    /// The minimum time from the start of one scrub pass to the next.
    public var scrubInterval: Duration { settings.duration("scrub_interval_ms") }
    /// The disk space reserved for deletes and repairs; 0 disables the reserve. With less free space, the partitions
    /// that the node leads reject all client writes except deletes.
    public var diskReserveBytes: Int { settings.integer("disk_reserve_bytes") }
    /// The maximum number of concurrent watches and other event streams; more are rejected with status 503. The node
    /// can lower it to fit the machine's memory and open file limit.
    public var maxStreams: Int { settings.integer("max_streams") }
    /// The idle timeout of connections, which must exceed the idle timeouts of proxies and clients.
    public var keepAlive: Duration { settings.duration("keep_alive_ms") }
    /// The memory for requests, responses, Redis, backups and the write buffer. If `nil`, the node derives it from the
    /// machine's memory.
    public var memoryBytes: Int? { settings["memory_bytes"]?.integer }
    /// How long the Redis scripts of one command or transaction may run in the partitions that this node leads.
    public var redisScriptTimeout: Duration { settings.duration("redis_script_timeout_ms") }

    package var requestSizes: RequestSizeLimits {
        RequestSizeLimits(value: maxValueBytes, redisValue: maxRedisValueBytes, body: maxBodyBytes)
    }
}

/// The log level and format of a process.
public struct LogConfiguration: Hashable, Sendable {
    /// The lowest level that is logged.
    public let level: Level
    /// The format of log lines.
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

extension LogConfiguration {
    init(_ settings: EffectiveSettings) { self.init(level: settings.word("level"), format: settings.word("format")) }
}
