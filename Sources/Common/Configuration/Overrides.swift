/// Values from flags and the environment, which take precedence over the file. Flags take precedence over variables.
///
/// Only settings of a single process can be overridden. Settings that all processes of a cluster must share, such as
/// quorums and timeouts, come only from the file, so that no process can differ by accident.
public struct Overrides: Hashable, Sendable {
    /// The settings that can be overridden.
    public enum Setting: String, Hashable, Sendable, CaseIterable {
        case controllerListen = "KV_CONTROLLER_LISTEN"
        case controllerAdvertise = "KV_CONTROLLER_ADVERTISE"
        case controllerPublicURL = "KV_CONTROLLER_PUBLIC_URL"
        case controllerBackendType = "KV_CONTROLLER_BACKEND_TYPE"
        case controllerData = "KV_CONTROLLER_DATA"
        case nodeListen = "KV_NODE_LISTEN"
        case nodePeerListen = "KV_NODE_PEER_LISTEN"
        case nodeAdvertise = "KV_NODE_ADVERTISE"
        case nodePeerAdvertise = "KV_NODE_PEER_ADVERTISE"
        case nodeControlListen = "KV_NODE_CONTROL_LISTEN"
        case nodeControlAdvertise = "KV_NODE_CONTROL_ADVERTISE"
        case nodeRedisListen = "KV_NODE_REDIS_LISTEN"
        case nodeRedisAdvertise = "KV_NODE_REDIS_ADVERTISE"
        case nodeRedisDatabase = "KV_NODE_REDIS_DATABASE"
        case nodePublicURL = "KV_NODE_PUBLIC_URL"
        case nodeZone = "KV_NODE_ZONE"
        case nodeBackendType = "KV_NODE_BACKEND_TYPE"
        case nodeData = "KV_NODE_DATA"
        case logLevel = "KV_LOG_LEVEL"
        case logFormat = "KV_LOG_FORMAT"
        case allowInsecureNetwork = "KV_ALLOW_INSECURE_NETWORK"

        /// The environment variable for this setting.
        public var variable: String { rawValue }
    }

    /// The path of the configuration file, from `KV_CONFIG`. The caller reads the file.
    public var file: String?
    /// The name of the node to which settings such as `nodeListen` apply, from `KV_NODE_NAME` or a flag. Optional if
    /// the file lists only one node.
    public var node: String?
    /// Problems in the environment, which `ClusterConfiguration.load` reports together with all other problems.
    let problems: [ConfigurationProblem]
    private var values: [Setting: Value] = [:]

    private struct Value: Hashable, Sendable {
        var text: String
        var origin: Origin
    }

    /// Creates an empty set of overrides.
    public init() {
        problems = []
    }

    /// Reads the variables whose names start with `KV_`. `ClusterConfiguration.load` later reports unknown variables as
    /// problems, except those in `alsoKnown` and those that Kubernetes sets for a Service whose name starts with `kv`.
    public init(environment: [String: String], alsoKnown: [String] = []) {
        var log = ProblemLog()
        let knownNames = Setting.allCases.map(\.variable) + ["KV_CONFIG", "KV_NODE_NAME"] + alsoKnown
        for (variable, text) in environment.sorted(by: { $0.key < $1.key }) where variable.hasPrefix("KV_") {
            if let setting = Setting(rawValue: variable) {
                values[setting] = Value(text: text, origin: .override(variable))
            } else if variable == "KV_CONFIG" {
                file = text
            } else if variable == "KV_NODE_NAME" {
                node = text
            } else if !alsoKnown.contains(variable), !Overrides.isSetByKubernetes(variable, in: environment) {
                log.report(
                    "", "unknown variable; \(suggestion(for: variable, among: knownNames))", at: .override(variable))
            }
        }
        problems = log.problems
    }

    /// Sets a value from a flag, which takes precedence over the environment.
    /// - Parameter flag: the flag as the user types it, such as `--listen`, for error messages.
    public mutating func set(_ setting: Setting, to text: String, flag: String) {
        values[setting] = Value(text: text, origin: .override(flag))
    }

    package subscript(setting: Setting) -> String? { values[setting]?.text }

    /// Whether Kubernetes set the variable for a Service, as it does `NAME_PORT…` and `NAME_SERVICE_…`. Every Service
    /// also has a `NAME_SERVICE_HOST` variable, whose presence distinguishes these variables from typos. That variable
    /// is not required if the name is just `KV`.
    private static func isSetByKubernetes(_ variable: String, in environment: [String: String]) -> Bool {
        let words: [Substring] = variable.split(separator: "_", omittingEmptySubsequences: false)
        return words.indices.contains { index in
            guard words[index] == "PORT" || words[index] == "SERVICE" && index + 1 < words.count else { return false }
            return index == 1 || environment[words[..<index].joined(separator: "_") + "_SERVICE_HOST"] != nil
        }
    }
}

// MARK: Applying

extension Overrides {
    /// Writes the overrides into the parsed JSON tree, so that they are validated like the values that they replace.
    func apply(to root: inout JSONNode, _ problems: inout ProblemLog) {
        let index = nodeIndex(in: root, &problems)
        for setting in Setting.allCases {
            guard let value = values[setting] else { continue }
            let newValue = JSONNode(value: setting.jsonValue(of: value.text), origin: value.origin)
            switch setting.target {
            case .root(let path):
                root.set(path[...], to: newValue)
            case .node(let path):
                if let index { root.changeNodes(onlyAt: index) { $0.set(path[...], to: newValue) } }
            case .redis(let name):
                if let index { root.changeNodes(onlyAt: index) { $0.setInFirstRedisListener(name, to: newValue) } }
            case .allProcesses(let path):
                if root.hasSeparateController { root.set((["controller"] + path)[...], to: newValue) }
                root.changeNodes { $0.set(path[...], to: newValue) }
            }
        }
    }

    /// The index in `nodes` of the node to which the node settings apply. Returns `nil` if no node is selected. In that
    /// case, reports a problem if `Overrides.node` is an unknown name, or if any node setting is overridden.
    private func nodeIndex(in root: JSONNode, _ problems: inout ProblemLog) -> Int? {
        guard case .array(let nodes) = root.member("nodes")?.value else { return nil }
        let names: [String?] = nodes.map { $0.member("name")?.value.string }
        if let node {
            if let index = names.firstIndex(of: node) { return index }
            let knownNames = names.compactMap { $0 }
            problems.report(
                "$.nodes", "no node is named \(quoted(node)); \(suggestion(for: node, among: knownNames))",
                at: root.member("nodes")?.origin)
            return nil
        }
        if nodes.count == 1 { return 0 }
        for setting in Setting.allCases {
            guard setting.target.appliesToOneNode, let origin = values[setting]?.origin else { continue }
            problems.report("", "applies to a single node; select the node with --name or KV_NODE_NAME", at: origin)
        }
        return nil
    }
}

extension JSONNode {
    fileprivate var hasSeparateController: Bool {
        member("controller").map { $0.member("embedded")?.value.boolean != true } ?? false
    }

    /// Sets a field of the node's first Redis listener, and creates the listener if there is none. A `redis` that is
    /// not an array is left for validation to report.
    mutating func setInFirstRedisListener(_ name: String, to newValue: JSONNode) {
        var list = member("redis") ?? JSONNode(value: .array([]), origin: newValue.origin)
        guard case .array(var listeners) = list.value else { return }
        if listeners.isEmpty { listeners = [JSONNode(value: .object([]), origin: newValue.origin)] }
        listeners[0].set([name], to: newValue)
        list.value = .array(listeners)
        set(["redis"], to: list)
    }

    /// Applies `change` to every element of `nodes`, or only to the one at `index`.
    fileprivate mutating func changeNodes(onlyAt index: Int? = nil, _ change: (inout JSONNode) -> Void) {
        guard var list = member("nodes"), case .array(var nodes) = list.value else { return }
        for position in nodes.indices where index == nil || index == position { change(&nodes[position]) }
        list.value = .array(nodes)
        set(["nodes"], to: list)
    }
}

extension Overrides.Setting {
    /// The place in the configuration's JSON tree that a setting overrides.
    fileprivate enum Target {
        case root([String])
        /// In the node that `Overrides.node` names.
        case node([String])
        /// In the controller and in every node.
        case allProcesses([String])
        /// In the first Redis listener of the node that `Overrides.node` names.
        case redis(String)

        var appliesToOneNode: Bool {
            switch self {
            case .node, .redis: true
            case .root, .allProcesses: false
            }
        }
    }

    fileprivate var target: Target {
        switch self {
        case .controllerListen: .root(["controller", "listen"])
        case .controllerAdvertise: .root(["controller", "advertise"])
        case .controllerPublicURL: .root(["controller", "public_url"])
        case .controllerBackendType: .root(["controller", "backend", "type"])
        case .controllerData: .root(["controller", "backend", "path"])
        case .nodeListen: .node(["listen"])
        case .nodePeerListen: .node(["peer_listen"])
        case .nodeAdvertise: .node(["advertise"])
        case .nodePeerAdvertise: .node(["peer_advertise"])
        case .nodeControlListen: .node(["control_listen"])
        case .nodeControlAdvertise: .node(["control_advertise"])
        case .nodeRedisListen: .redis("listen")
        case .nodeRedisAdvertise: .redis("advertise")
        case .nodeRedisDatabase: .redis("database")
        case .nodePublicURL: .node(["public_url"])
        case .nodeZone: .node(["zone"])
        case .nodeBackendType: .node(["backend", "type"])
        case .nodeData: .node(["backend", "path"])
        case .logLevel: .allProcesses(["log", "level"])
        case .logFormat: .allProcesses(["log", "format"])
        case .allowInsecureNetwork: .root(["cluster", "allow_insecure_network"])
        }
    }

    fileprivate func jsonValue(of text: String) -> JSONNode.Value {
        self == .allowInsecureNetwork ? JSONNode.Value(parsingBoolean: text) : .string(text)
    }
}
