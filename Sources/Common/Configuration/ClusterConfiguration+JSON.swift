package import KVProtocols

extension ClusterConfiguration {
    /// The effective configuration as JSON, with explicit values, fields in the order of the schema, and a trailing
    /// newline. Loading this text produces an equal configuration.
    public var json: String { json(hidingSecretsOf: []) }

    /// Like `json`, but masks the secret options of these backends, for printing. This loads the libraries of plugins.
    package func json(hidingSecretsOf backends: [BackendFactory]) -> String {
        func masked(_ server: EffectiveSettings) -> JSONNode {
            var node: JSONNode = server.node
            let backend = BackendConfiguration(server.object("backend"))
            let secrets: Set<String> = backends.first { $0.type == backend.type }.map(backend.secretNames) ?? []
            for name in secrets where server.object("backend").object("options")[name] != nil {
                node.set(["backend", "options", name], to: JSONNode(.string(OptionDeclaration.mask)))
            }
            return node
        }
        var root: JSONNode = document.node
        if let controller { root.set(["controller"], to: masked(controller.settings)) }
        root.set(["nodes"], to: JSONNode(.array(nodes.map { masked($0.settings) })))
        return root.value.printed() + "\n"
    }
}

extension BackendConfiguration {
    /// The names of the options whose values must be masked. They include the options that a plugin rejects, because
    /// such an option may be a secret with a misspelled name.
    fileprivate func secretNames(of factory: BackendFactory) -> Set<String> {
        let declared: Set<String> = factory.secretNames(among: options)
        guard library != nil, options.count > 1, let description = try? factory.describe(options) else {
            return declared
        }
        return declared.union(factory.rejectedOptions(options, description).map(\.name))
    }
}
