import FoundationEssentials
import KVConfiguration
package import KVProtocols

/// Translates the arguments of `StoreNode.init` into the settings of a configuration file.
package struct NodeDescription {
    let name: String
    let backend: StoreNode.Backend
    let policy: ReplicationPolicy
    /// All nodes of the cluster, including this one.
    let members: [StoreNode.Member]
    let listenHost: String?
    let securityDirectory: String?
    let settings: [String: OptionValue]
    /// Whether any argument asks for the node's HTTP, peer or control port. Those ports would let other users of the
    /// machine bypass the data directory's permissions.
    let opensPorts: Bool

    /// - Parameter members: `nil` for a cluster of this node alone.
    package init(
        name: String, backend: StoreNode.Backend, policy: ReplicationPolicy, members: [StoreNode.Member]?,
        listenHost: String? = nil, securityDirectory: String? = nil, settings: [String: OptionValue]
    ) {
        self.name = name
        self.backend = backend
        self.policy = policy
        self.members = members ?? [StoreNode.Member(name)]
        self.listenHost = listenHost
        self.securityDirectory = securityDirectory
        self.settings = settings
        opensPorts =
            members != nil || listenHost != nil || securityDirectory != nil
            || ["listen", "peer_listen", "control_listen"].contains { settings[$0] != nil }
    }

    func makeConfiguration() throws(StoreNode.Failure) -> ComposedConfiguration {
        guard !members.isEmpty else { throw StoreNode.Failure("members is empty; list every node, or omit it") }
        guard let thisNodeIndex = members.firstIndex(where: { $0.name == name }) else {
            throw .unknownNode(name, among: members.map(\.name))
        }
        var (configuration, path) = (ComposedConfiguration(), absolutePath(backend.path))
        while path.utf8.count > 1, path.hasSuffix("/") { path.removeLast() }
        addCluster(to: &configuration)
        for index in members.indices {
            addMember(index, listenHost: index == thisNodeIndex ? listenHost : nil, to: &configuration)
            // The configuration format requires a separate data directory for every node. The other nodes' paths are
            // placeholders, because this process opens only this node's directory.
            addBackend(of: index, path: index == thisNodeIndex ? path : "\(path).member\(index)", to: &configuration)
        }
        for (key, value) in settings.sorted(by: { $0.key < $1.key }) {
            let settingPath = key.split(separator: ".", maxSplits: 3, omittingEmptySubsequences: false).map(String.init)
            let source = "settings[\(key.debugDescription)]"
            switch settingPath.first {
            case "cluster": configuration.setCluster(Array(settingPath.dropFirst()), to: value, source: source)
            case "log": throw StoreNode.Failure("\(source): has no effect in a library; configure the logger instead")
            default: configuration.setNode(thisNodeIndex, settingPath, to: value, source: source)
            }
        }
        return configuration
    }

    /// Converts the problems to a `Failure`, and replaces the configuration settings that the messages suggest with the
    /// corresponding arguments of `StoreNode.init`.
    static func failure(_ problems: ConfigurationProblems) -> StoreNode.Failure {
        StoreNode.Failure(
            problems.description.replacing("$.cluster.security_folder", with: "securityDirectory")
                .replacing("$.cluster.allow_insecure_network", with: #"settings["cluster.allow_insecure_network"]"#))
    }

    private func addCluster(to configuration: inout ComposedConfiguration) {
        configuration.setCluster(["name"], to: "kvstore", source: "settings")
        let numbers = [("replicas", policy.replicas), ("write_quorum", policy.write), ("read_quorum", policy.read)]
        for (key, number) in numbers {
            configuration.setCluster(["replication", key], to: .integer(Int64(number)), source: "policy")
        }
        guard let securityDirectory else { return }
        configuration.setCluster(
            ["security_folder"], to: .string(absolutePath(securityDirectory)), source: "securityDirectory")
    }

    private func addMember(_ index: Int, listenHost: String?, to configuration: inout ComposedConfiguration) {
        let (member, source) = (members[index], "members[\(index)]")
        configuration.setNode(index, ["name"], to: .string(member.name), source: source)
        if let zone = member.zone { configuration.setNode(index, ["zone"], to: .string(zone), source: source) }
        let ports: [(listen: [String], advertise: [String], port: Int?)] = [
            (["listen"], ["advertise"], member.port),
            (["peer_listen"], ["peer_advertise"], member.peerPort),
            (["control_listen"], ["control_advertise"], member.controlPort),
            (["redis", "listen"], ["redis", "advertise"], member.redisPort),
        ]
        for case (let listen, let advertise, let port?) in ports {
            configuration.setNode(index, advertise, to: address(member.host, port), source: source)
            configuration.setNode(
                index, listen, to: address(listenHost ?? member.host, port),
                source: listenHost == nil ? source : "listenHost")
        }
    }

    private func addBackend(of index: Int, path: String, to configuration: inout ComposedConfiguration) {
        func set(_ settingPath: String..., to value: OptionValue) {
            configuration.setNode(index, ["backend"] + settingPath, to: value, source: "backend")
        }
        set("type", to: .string(backend.type))
        set("path", to: .string(path))
        if let library = backend.library { set("library", to: .string(library)) }
        for (name, value) in backend.options.sorted(by: { $0.key < $1.key }) { set("options", name, to: value) }
    }

    private func address(_ host: String, _ port: Int) -> OptionValue {
        host.contains(":") && !host.hasPrefix("[") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }

    /// Makes a path absolute, because the application may change its working directory while the node runs.
    private func absolutePath(_ path: String) -> String {
        path.isEmpty || path.hasPrefix("/") ? path : FileManager.default.currentDirectoryPath + "/" + path
    }
}
