package import KVProtocols

/// Builds the configuration file of a node that joins a running cluster. The file lists only that node, and always
/// contains a controller's address, so the node can never create a cluster of its own.
package struct JoinConfiguration {
    private var root: JSONNode
    private var node: JSONNode
    private let source: String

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
        node = root.member("nodes")?.value.elements.first ?? JSONNode(.object([]))
    }

    /// The text of a configuration template with the settings that joining nodes inherit. Backend options are omitted,
    /// because they can contain secrets.
    package static func template(of cluster: ClusterConfiguration) -> String {
        // A joined node never creates a cluster, so it does not need `allow_bootstrap`. Declared defaults are omitted,
        // so that a new setting does not keep the node from rolling back to a release that rejects its name.
        let declaration = SettingDeclaration.root.member("cluster")
        let inherited: [JSONNode.Member] = cluster.settings.node.value.members.filter {
            !["allow_bootstrap", "limits"].contains($0.name) && $0.node.value != .array([])
                && $0.node.value != declaration.member($0.name)["default"]
        }
        var template = JoinConfiguration(cluster: .object(inherited))
        template.set(controller: cluster.controlAddresses[0].description, url: cluster.consoleURLs[0])
        func setHighest(_ name: String) {
            template.set(nodeField: "limits", name, to: cluster.nodes.map { $0.limits.settings.integer(name) }.max())
        }
        for limit in cluster.settings.object("limits").node.value.members {
            template.set(nodeField: "limits", limit.name, to: limit.node.value.integer)
            // The buffers must fit the highest request limits, which the joining node gets below.
            if ["overlay_bytes", "journal_segment_bytes"].contains(limit.name) { setHighest(limit.name) }
        }
        ["max_value_bytes", "max_redis_value_bytes", "max_body_bytes", "redis_script_timeout_ms"].forEach(setHighest)
        let types = cluster.nodes.map(\.backend.type)
        let counts = Dictionary(types.map { ($0, 1) }, uniquingKeysWith: +)
        template.set(nodeField: "backend", "type", to: types.first { counts[$0] == counts.values.max() })
        return template.text
    }

    private init(cluster: JSONNode.Value) {
        node = JSONNode(.object([]))
        root = node
        source = "template"
        root.set(["cluster"], to: JSONNode(cluster))
    }

    package var controllerAddress: NetworkAddress? {
        root.member("controller")?.member("listen")?.value.string.flatMap { NetworkAddress($0) }
    }

    /// The valid names in `cluster.hosts`.
    package var hosts: [String] {
        let hosts: [JSONNode] = root.member("cluster")?.member("hosts")?.value.elements ?? []
        return hosts.compactMap(\.value.string).filter(NetworkAddress.isHostName)
    }

    package var nodeName: String? { node.member("name")?.value.string }

    /// The node's backend type. In a template, this is the most common backend of the configured nodes.
    package var backendType: String? { node.member("backend")?.member("type")?.value.string }

    package var backendLibrary: String? { node.member("backend")?.member("library")?.value.string }

    package var isSecured: Bool { root.member("cluster")?.member("security_folder") != nil }

    package mutating func set(controller address: String, url: String? = nil) {
        var controller = JSONNode(.object([]))
        controller.set(["listen"], to: JSONNode(.string(address)))
        if let url { controller.set(["public_url"], to: JSONNode(.string(url))) }
        // The file format requires a backend for the controller. This one is a placeholder, because no controller
        // process is started from this file.
        controller.set(["backend", "type"], to: JSONNode(.string("file")))
        controller.set(["backend", "path"], to: JSONNode(.string("/dev/null/unused")))
        root.set(["controller"], to: controller)
    }

    package mutating func set(partitions: Int) {
        root.set(["cluster", "partitions"], to: JSONNode(.integer(Int64(partitions))))
    }

    /// Sets the node's data directory. `securityDirectory` is ignored unless the cluster is secured.
    package mutating func set(dataDirectory: String, securityDirectory: String) {
        set(nodeField: "backend", "path", to: dataDirectory)
        if isSecured { root.set(["cluster", "security_folder"], to: JSONNode(.string(securityDirectory))) }
    }

    /// Sets a field of the node, unless the value is `nil`.
    package mutating func set(nodeField path: String..., to value: String?) {
        if let value { node.set(path[...], to: JSONNode(.string(value))) }
    }

    package mutating func set(nodeField path: String..., to value: Int?) {
        if let value { node.set(path[...], to: JSONNode(.integer(Int64(value)))) }
    }

    package mutating func set(redisAdvertise address: NetworkAddress) {
        node.setInFirstRedisListener("advertise", to: JSONNode(.string(address.description)))
    }

    /// Replaces the backend's options, including the library of a plugin.
    package mutating func set(backendOptions options: [String: OptionValue]) {
        var backend = JSONNode(.object([]))
        for name in ["type", "path"] {
            if let value = node.member("backend")?.member(name) { backend.set([name], to: value) }
        }
        for (name, option) in options.sorted(by: { $0.key < $1.key }) {
            backend.set(
                name == BackendFactory.libraryOption ? [name] : ["options", name], to: JSONNode(JSONNode.Value(option)))
        }
        node.set(["backend"], to: backend)
    }

    private var document: JSONNode {
        var document = root
        document.set(["nodes"], to: JSONNode(.array([node])))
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
