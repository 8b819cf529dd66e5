package import KVProtocols

/// A configuration that an application builds in code, for a cluster with an embedded controller. It produces the same
/// JSON tree as a file, so the same validation applies.
///
/// Each value has a `source`: the name under which the application supplied it, which error messages show in place of a
/// line number. Problems with the configuration as a whole name `members`, the application's list of nodes.
package struct ComposedConfiguration {
    private var root: JSONNode
    private var nodes: [JSONNode] = []

    package init() {
        root = JSONNode(value: .object([]), origin: .override("members"))
        root.set(["controller", "embedded"], to: JSONNode(value: .boolean(true), origin: root.origin))
    }

    /// Sets a cluster setting.
    /// - Parameter path: the field names below `cluster`.
    package mutating func setCluster(_ path: [String], to value: OptionValue, source: String) {
        root.setReplacingNonObjects(["cluster"] + path, to: JSONNode(value, source: source))
    }

    /// Sets a node setting. Nodes are numbered from 0, without gaps.
    /// - Parameter path: the field names below the node. `redis` refers to the node's only Redis listener.
    package mutating func setNode(_ index: Int, _ path: [String], to value: OptionValue, source: String) {
        if index == nodes.count { nodes.append(JSONNode(value: .object([]), origin: .override(source))) }
        nodes[index].setReplacingNonObjects(path, to: JSONNode(value, source: source))
    }

    /// Converts strings to numbers and Booleans where a setting requires that type, because environment variables hold
    /// only text.
    package mutating func convertStringValues() {
        var log = ProblemLog()
        _ = Field.checking(tree, &log)
        root.replaceStrings(with: log.quotedValues)
        for index in nodes.indices { nodes[index].replaceStrings(with: log.quotedValues) }
    }

    /// The configuration as the text of a JSON file.
    package var text: String { tree.value.printed() + "\n" }

    /// Validates the configuration and returns it.
    /// - Throws: every problem, as `ClusterConfiguration.load` does.
    package func load(knownBackends: [BackendFactory]) throws(ConfigurationProblems) -> ClusterConfiguration {
        try ClusterConfiguration.validate(tree, source: "the configuration", knownBackends: knownBackends)
    }

    /// The whole JSON document: `root` with the nodes added, and each node's Redis listener wrapped in an array.
    private var tree: JSONNode {
        var (root, nodes) = (root, nodes)
        for index in nodes.indices {
            guard let redis = nodes[index].member("redis") else { continue }
            nodes[index].set(["redis"], to: JSONNode(value: .array([redis]), origin: redis.origin))
        }
        root.set(["nodes"], to: JSONNode(value: .array(nodes), origin: root.origin))
        return root
    }
}

extension JSONNode {
    /// Like `set`, but replaces any non-object along the path with an object. If the replaced value was a scalar
    /// setting, validation then reports that this setting has the wrong type.
    fileprivate mutating func setReplacingNonObjects(_ path: [String], to node: JSONNode) {
        var current = self
        for (depth, name) in path.dropLast().enumerated() {
            guard let next = current.member(name) else { break }
            if case .object = next.value {
            } else {
                set(path[...depth], to: JSONNode(value: .object([]), origin: node.origin))
            }
            current = next
        }
        set(path[...], to: node)
    }

    fileprivate mutating func replaceStrings(with values: [Origin: Value]) {
        switch value {
        case .string: value = values[origin] ?? value
        case .object(var members):
            for index in members.indices { members[index].node.replaceStrings(with: values) }
            value = .object(members)
        default: break
        }
    }

    fileprivate init(_ option: OptionValue, source: String) {
        self.init(value: Value(option), origin: .override(source))
    }
}
