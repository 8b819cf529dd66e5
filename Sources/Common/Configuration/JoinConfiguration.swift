package import KVProtocols

/// Builds the configuration file of a node that joins a running cluster. The file lists only that node, and always
/// contains a controller's address, so the node can never create a cluster of its own.
package struct JoinConfiguration {
    private var root: JSONNode
    private var node: JSONNode
    private let source: String
    private static let origin = Origin.override("--join")

    /// Parses an existing configuration.
    /// - Parameters:
    ///   - text: the result of `template(of:)`, or the file of a node that has already joined.
    ///   - source: the name of the text in error messages.
    package init(text: String, source: String) throws(ConfigurationProblems) {
        do throws(JSONParseError) { root = try JSONReader.read(text) } catch {
            throw ConfigurationProblems(
                source: source, problems: [ConfigurationProblem(path: "", message: error.message, origin: error.origin)]
            )
        }
        self.source = source
        node = JSONNode(value: .object([]), origin: Self.origin)
        if case .array(let nodes) = root.member("nodes")?.value, let first = nodes.first { node = first }
    }

    /// The text of a configuration template with the settings that joining nodes inherit. Backend options are omitted,
    /// because they can contain secrets.
    package static func template(of cluster: ClusterConfiguration) -> String {
        // A joined node never creates a cluster, so it does not need `allow_bootstrap`.
        var template = JoinConfiguration(cluster: cluster.clusterJSON(allowingBootstrap: nil, limits: [:]))
        template.set(controller: cluster.controlAddresses[0].description, url: cluster.consoleURLs[0])
        let limits = cluster.nodes.map(\.limits)
        // The buffers must fit the highest request limits, which the joining node gets below.
        let buffers: [String: Int?] = [
            "overlay_bytes": limits.map(\.overlayBytes).max(),
            "journal_segment_bytes": limits.map(\.journalSegmentBytes).max(),
        ]
        for (name, value) in cluster.sharedLimits.sorted(by: { $0.key < $1.key }) {
            template.set(nodeField: "limits", name, to: buffers[name] ?? value)
        }
        // Older releases reject unknown keys, so omit each newer key if its default gives the same value.
        let defaultLimits: ValueLimits = .defaults
        let maxValueBytes: Int = limits.map(\.maxValueBytes).max() ?? defaultLimits.ordinary
        let maxRedisValueBytes: Int = limits.map(\.maxRedisValueBytes).max() ?? defaultLimits.redis
        if (maxValueBytes, maxRedisValueBytes) != (defaultLimits.ordinary, defaultLimits.redis) {
            template.set(nodeField: "limits", "max_value_bytes", to: maxValueBytes)
            let matchesDefault: Bool = maxRedisValueBytes == min(maxValueBytes, defaultLimits.redis)
            template.set(nodeField: "limits", "max_redis_value_bytes", to: matchesDefault ? nil : maxRedisValueBytes)
        }
        template.set(nodeField: "limits", "max_body_bytes", to: limits.map(\.maxBodyBytes).max())
        if let timeout = limits.map(\.redisScriptTimeout).max(),
            timeout != .milliseconds(RedisDraft.defaultScriptTimeoutMilliseconds)
        {
            template.set(
                nodeField: "limits", "redis_script_timeout_ms", to: Int((timeout / .milliseconds(1)).rounded()))
        }
        let types = cluster.nodes.map(\.backend.type)
        let counts = Dictionary(types.map { ($0, 1) }, uniquingKeysWith: +)
        template.set(nodeField: "backend", "type", to: types.first { counts[$0] == counts.values.max() })
        return template.text
    }

    private init(cluster: JSONNode.Value) {
        node = Self.jsonNode(.object([]))
        root = node
        source = "template"
        root.set(["cluster"], to: Self.jsonNode(cluster))
    }

    private static func jsonNode(_ value: JSONNode.Value) -> JSONNode { JSONNode(value: value, origin: origin) }

    package var controllerAddress: NetworkAddress? {
        guard case .string(let text) = root.member("controller")?.member("listen")?.value else { return nil }
        return NetworkAddress(text)
    }

    /// The valid names in `cluster.hosts`.
    package var hosts: [String] {
        guard case .array(let hosts) = root.member("cluster")?.member("hosts")?.value else { return [] }
        return hosts.compactMap { host -> String? in
            if case .string(let name) = host.value, NetworkAddress.isHostName(name) { name } else { nil }
        }
    }

    package var nodeName: String? { if case .string(let name) = node.member("name")?.value { name } else { nil } }

    /// The node's backend type. In a template, this is the most common backend of the configured nodes, or `nil` if an
    /// older release wrote the template.
    package var backendType: String? {
        if case .string(let type) = node.member("backend")?.member("type")?.value { type } else { nil }
    }

    package var backendLibrary: String? {
        if case .string(let library) = node.member("backend")?.member("library")?.value { library } else { nil }
    }

    package var isSecured: Bool { root.member("cluster")?.member("security_folder") != nil }

    package mutating func set(controller address: String, url: String? = nil) {
        var controller = Self.jsonNode(.object([]))
        controller.set(["listen"], to: Self.jsonNode(.string(address)))
        if let url { controller.set(["public_url"], to: Self.jsonNode(.string(url))) }
        // The file format requires a backend for the controller. This one is a placeholder, because no controller
        // process is started from this file.
        controller.set(["backend", "type"], to: Self.jsonNode(.string("file")))
        controller.set(["backend", "path"], to: Self.jsonNode(.string("/dev/null/unused")))
        root.set(["controller"], to: controller)
    }

    package mutating func set(partitions: Int) {
        root.set(["cluster", "partitions"], to: Self.jsonNode(.integer(Int64(partitions))))
    }

    /// Sets the node's data directory. `securityDirectory` is ignored unless the cluster is secured.
    package mutating func set(dataDirectory: String, securityDirectory: String) {
        set(nodeField: "backend", "path", to: dataDirectory)
        if isSecured { root.set(["cluster", "security_folder"], to: Self.jsonNode(.string(securityDirectory))) }
    }

    /// Sets a field of the node, unless the value is `nil`.
    package mutating func set(nodeField path: String..., to value: String?) {
        if let value { node.set(path[...], to: Self.jsonNode(.string(value))) }
    }

    package mutating func set(nodeField path: String..., to value: Int?) {
        if let value { node.set(path[...], to: Self.jsonNode(.integer(Int64(value)))) }
    }

    package mutating func set(redisAdvertise address: NetworkAddress) {
        node.setInFirstRedisListener("advertise", to: Self.jsonNode(.string(address.description)))
    }

    /// Replaces the backend's options, including the library of a plugin.
    package mutating func set(backendOptions options: [String: OptionValue]) {
        var backend = Self.jsonNode(.object([]))
        for name in ["type", "path"] {
            if let value = node.member("backend")?.member(name) { backend.set([name], to: value) }
        }
        for (name, option) in options.sorted(by: { $0.key < $1.key }) {
            let value: JSONNode.Value =
                switch option {
                case .string(let value): .string(value)
                case .integer(let value): .integer(value)
                case .number(let value): .number(value)
                case .boolean(let value): .boolean(value)
                }
            backend.set(name == BackendFactory.libraryOption ? [name] : ["options", name], to: Self.jsonNode(value))
        }
        node.set(["backend"], to: backend)
    }

    private var document: JSONNode {
        var document = root
        document.set(["nodes"], to: Self.jsonNode(.array([node])))
        return document
    }

    /// The file's text. It contains only the fields that were set, without the defaults. If a user later edits
    /// `listen`, the addresses that default to it therefore change too.
    package var text: String { document.value.printed() + "\n" }

    /// Validates the configuration with the overrides applied, and returns it. The overrides also become part of
    /// `text`.
    package mutating func apply(
        _ overrides: Overrides, knownBackends: [BackendFactory]
    ) throws(ConfigurationProblems) -> ClusterConfiguration {
        let cluster = try ClusterConfiguration.load(
            text: text, source: source, overrides: overrides, knownBackends: knownBackends)
        var (changed, problems) = (document, ProblemLog())
        overrides.apply(to: &changed, &problems)
        self = try JoinConfiguration(text: changed.value.printed(), source: source)
        return cluster
    }
}
