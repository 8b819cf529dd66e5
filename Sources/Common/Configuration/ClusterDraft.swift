internal import KVProtocols

/// The whole configuration during validation. An invalid setting is `nil`, and its problem has been reported. Each
/// setting keeps its location, so that a check that compares several settings can report where the problem is.
struct ClusterDraft {
    private(set) var name: Located<String>?
    private(set) var partitions: Located<Int>?
    private(set) var policy: ReplicationPolicy?
    private(set) var heartbeat: Located<Int>?
    private(set) var failAfter: Located<Int>?
    private(set) var replaceAfter: Located<Int>?
    private(set) var bootstrapWait: Located<Int>?
    private(set) var allowInsecureNetwork: Located<Bool>?
    private(set) var securityDirectory: Located<String>?
    private(set) var allowVolatileStorage: Located<Bool>?
    private var timeoutScale: Located<Int>?
    private var verifyReads: Located<Bool>?
    /// `nil` if the setting is absent, because its default depends on the addresses.
    private var allowBootstrap: Bool?
    private(set) var isolateZones: Located<Bool>?
    private(set) var hosts: [String]?
    private var allowedOrigins: [String]?
    /// `cluster.limits`, which each node's `limits` inherit.
    private var limitFields: Fields?
    private var sharedLimits: [String: Int] = [:]
    /// The separate controller process; also `nil` if the controller is embedded.
    private(set) var controller: ServerDraft?
    private var hasEmbeddedController = false
    private(set) var nodes: [NodeDraft] = []
    /// The number of nodes that the file lists, including those that are not objects and are missing from `nodes`.
    private(set) var nodeCount: Int?

    static let rootKeys = ["$schema", "cluster", "controller", "nodes"]
    static let clusterKeys = [
        "name", "partitions", "replication", "heartbeat_ms", "fail_after_ms", "replace_after_ms", "bootstrap_wait_ms",
        "security_folder", "allow_insecure_network", "allow_volatile_storage", "verify_reads", "hosts",
        "allow_bootstrap", "isolate_zones", "allowed_origins", "limits", "timeout_scale",
    ]
    static let controllerKeys = ["embedded"] + ServerDraft.keys
    static let replicationKeys = ["replicas", "write_quorum", "read_quorum"]

    static let maximumHosts = 256
    /// The maximum number of nodes. It exceeds the cluster size that the store is designed for, and bounds the cost of
    /// the pairwise checks.
    static let maximumNodes = 256

    init(_ root: JSONNode, factories: [BackendFactory], _ problems: inout ProblemLog) {
        guard let root = Fields(root, path: "$", knownNames: ClusterDraft.rootKeys, log: &problems) else { return }
        let nodeList = ClusterDraft.readNodeList(root, &problems)
        nodeCount = nodeList?.count
        readCluster(root, &problems)
        readController(root, factories: factories, &problems)
        for (index, node) in (nodeList ?? []).enumerated() {
            guard let fields = Fields(node, path: "$.nodes[\(index)]", knownNames: NodeDraft.keys, log: &problems)
            else {
                continue
            }
            if hasEmbeddedController, fields.jsonNode("control_listen") == nil {
                problems.report(
                    fields.path(of: "control_listen"),
                    "is required with an embedded controller; specify the HOST:PORT for the console and the admin API",
                    at: fields.origin)
            }
            nodes.append(NodeDraft(fields, scheme: scheme, limits: limitFields, factories: factories, &problems))
        }
    }

    /// The validated configuration, or `nil` if any part is invalid.
    var configuration: ClusterConfiguration? {
        guard let name, let partitions, let policy, let heartbeat, let failAfter, let replaceAfter, let bootstrapWait,
            let allowInsecureNetwork, let allowVolatileStorage, let verifyReads, let isolateZones,
            let hosts, let allowedOrigins, let timeoutScale,
            hasEmbeddedController || controller?.controllerConfiguration != nil
        else { return nil }
        let nodes = nodes.compactMap(\.value)
        guard nodes.count == nodeCount else { return nil }
        return ClusterConfiguration(
            name: name.value, partitions: partitions.value, policy: policy, heartbeat: .milliseconds(heartbeat.value),
            failAfter: .milliseconds(failAfter.value), replaceAfter: .milliseconds(replaceAfter.value),
            bootstrapWait: .milliseconds(bootstrapWait.value), timeoutScale: timeoutScale.value,
            allowInsecureNetwork: allowInsecureNetwork.value,
            securityDirectory: securityDirectory?.value, allowVolatileStorage: allowVolatileStorage.value,
            verifyReads: verifyReads.value, allowBootstrap: allowBootstrap ?? isOnLoopback,
            isolateZones: isolateZones.value,
            hosts: hosts, allowedOrigins: allowedOrigins, sharedLimits: sharedLimits,
            controller: controller?.controllerConfiguration, nodes: nodes)
    }

    private mutating func readController(_ root: Fields, factories: [BackendFactory], _ problems: inout ProblemLog) {
        guard let fields = root.object("controller", knownNames: Self.controllerKeys, required: true, &problems),
            let embedded = fields.boolean("embedded", default: false, &problems)
        else { return }
        hasEmbeddedController = embedded.value
        guard hasEmbeddedController else {
            controller = ServerDraft(fields, scheme: scheme, factories: factories, &problems)
            return
        }
        for key in ServerDraft.keys {
            guard let node = fields.jsonNode(key) else { continue }
            problems.report(
                fields.path(of: key), "does not apply to an embedded controller, which runs in the nodes; remove it",
                at: node.origin)
        }
    }

    /// The scheme of default URLs.
    private var scheme: String { securityDirectory == nil ? "http" : "https" }

    private static func readNodeList(_ root: Fields, _ problems: inout ProblemLog) -> [JSONNode]? {
        guard let node = root.required("nodes", &problems) else { return nil }
        guard case .array(let list) = node.value else {
            problems.report("$.nodes", "expected an array, found \(node.typeDescription)", at: node.origin)
            return nil
        }
        guard 1...maximumNodes ~= list.count else {
            problems.report("$.nodes", "expected 1 to \(maximumNodes) nodes, found \(list.count)", at: node.origin)
            return nil
        }
        return list
    }

    private mutating func readCluster(_ root: Fields, _ problems: inout ProblemLog) {
        let keys = ClusterDraft.clusterKeys
        guard let fields = root.object("cluster", knownNames: keys, required: true, &problems) else { return }
        name = ClusterDraft.readName(fields, &problems)
        partitions = fields.integer("partitions", in: 1...Slot.count, default: 64, &problems)
        if let count = partitions, count.value & (count.value - 1) != 0 {
            problems.report(count, "\(count.value) is not a power of two from 1 to \(Slot.count), such as 64")
            partitions = nil
        }
        readReplication(fields, &problems)
        heartbeat = fields.integer("heartbeat_ms", in: 10...60_000, default: 500, &problems)
        failAfter = fields.integer("fail_after_ms", in: 21...600_000, default: 3000, &problems)
        replaceAfter = fields.integer("replace_after_ms", in: 0...86_400_000, default: 5000, &problems)
        bootstrapWait = fields.integer("bootstrap_wait_ms", in: 0...600_000, default: 10_000, &problems)
        timeoutScale = fields.integer("timeout_scale", in: 1...10, default: 1, &problems)
        allowInsecureNetwork = fields.boolean("allow_insecure_network", default: false, &problems)
        securityDirectory = fields.parsed("security_folder", expected: "a directory path", &problems) { text in
            text.isEmpty || text.utf8.contains(0) ? nil : text
        }
        allowVolatileStorage = fields.boolean("allow_volatile_storage", default: false, &problems)
        verifyReads = fields.boolean("verify_reads", default: true, &problems)
        if fields.jsonNode("allow_bootstrap") != nil {
            allowBootstrap = fields.boolean("allow_bootstrap", default: false, &problems)?.value
        }
        isolateZones = fields.boolean("isolate_zones", default: false, &problems)
        hosts = Self.readList("hosts", of: "a host name without a port, such as kv.example.com", fields, &problems) {
            NetworkAddress.isHostName($0) ? $0 : nil
        }
        allowedOrigins = Self.readList(
            "allowed_origins", of: "an origin without a path or a wildcard, such as https://kv.example.com", fields,
            &problems, Self.origin(ofURL:))
        limitFields = fields.object("limits", knownNames: NodeDraft.limitKeys, &problems)
        // Each node checks the ranges of the limits that it inherits.
        for name in limitFields?.names ?? [] where NodeDraft.limitKeys.contains(name) {
            sharedLimits[name] = limitFields?.integer(name, in: Int.min...Int.max, default: 0, &problems)?.value
        }
    }

    /// Reads the replication policy. The default is three replicas with majority quorums, even if the file has fewer
    /// nodes. If `replication` is present without `replicas`, the default replica count is capped at the number of
    /// nodes in the file.
    private mutating func readReplication(_ cluster: Fields, _ problems: inout ProblemLog) {
        let keys = ClusterDraft.replicationKeys
        guard let fields = cluster.object("replication", knownNames: keys, &problems) else { return }
        // Accept any integer here: `ReplicationPolicy` validates the numbers, with messages that relate them to each
        // other.
        let anyNumber = Int.min...Int.max
        let defaultPolicyReplicas = ReplicationPolicy.standard.replicas
        let defaultReplicas =
            cluster.jsonNode("replication") == nil
            ? defaultPolicyReplicas : min(defaultPolicyReplicas, nodeCount ?? .max)
        let replicas = fields.integer("replicas", in: anyNumber, default: defaultReplicas, &problems)
        let majority = (replicas?.value ?? defaultReplicas) / 2 + 1
        let write = fields.integer("write_quorum", in: anyNumber, default: majority, &problems)
        let read = fields.integer("read_quorum", in: anyNumber, default: majority, &problems)
        guard let replicas, let write, let read else { return }
        do throws(PolicyError) {
            policy = try ReplicationPolicy(replicas: replicas.value, write: write.value, read: read.value)
        } catch {
            switch error {
            case .replicas: problems.report(replicas, error.description)
            case .write: problems.report(write, error.description)
            case .read, .disjoint: problems.report(read, error.description)
            }
        }
    }

    /// Reads a list of strings, each of which `parse` receives in lowercase. Returns an empty array if the field is
    /// absent, and `nil` if a problem was reported.
    private static func readList(
        _ name: String, of expected: String, _ fields: Fields, _ problems: inout ProblemLog,
        _ parse: (String) -> String?
    ) -> [String]? {
        guard let node = fields.jsonNode(name) else { return [] }
        let path = fields.path(of: name)
        guard case .array(let list) = node.value else {
            problems.report(path, "expected an array, found \(node.typeDescription)", at: node.origin)
            return nil
        }
        guard list.count <= maximumHosts else {
            problems.report(path, "expected at most \(maximumHosts) names, found \(list.count)", at: node.origin)
            return nil
        }
        var values: [String] = []
        for (index, element) in list.enumerated() {
            guard case .string(let text) = element.value, let value = parse(text.lowercased()) else {
                problems.report("\(path)[\(index)]", "expected \(expected)", at: element.origin)
                continue
            }
            values.append(value)
        }
        return values.count == list.count ? values : nil
    }

    /// Browsers omit the default port from an origin.
    private static func origin(ofURL text: String) -> String? {
        guard let url = ServerDraft.normalizedURL(text) else { return nil }
        let defaultPort: String = url.hasPrefix("https:") ? ":443" : ":80"
        return url.hasSuffix(defaultPort) ? String(url.dropLast(defaultPort.count)) : url
    }

    /// Reads the required `name`. The name must be a valid DNS label, so that it can also name a container or machine.
    static func readName(_ fields: Fields, _ problems: inout ProblemLog) -> Located<String>? {
        guard fields.required("name", &problems) != nil else { return nil }
        let expected = "1 to 63 characters of a-z 0-9 -, with a letter or digit at both ends"
        return fields.parsed("name", expected: expected, &problems) { text in
            let hasValidCharacters = text.utf8.allSatisfy { byte in
                UInt8(ascii: "a")...UInt8(ascii: "z") ~= byte || UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte
                    || byte == UInt8(ascii: "-")
            }
            return hasValidCharacters && 1...63 ~= text.utf8.count && text.first != "-" && text.last != "-" ? text : nil
        }
    }
}
