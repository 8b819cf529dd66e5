package import KVProtocols

/// Finds the backend settings with which a process would fail to start.
///
/// This is not part of `ClusterConfiguration.load`, because every process loads the whole file, and a mistake in one
/// node's backend must not stop the other nodes.
package struct BackendCheck {
    private let isLocal: (NetworkAddress) -> Bool
    private let factories: [BackendFactory]
    private var errors = ProblemLog()
    private var warnings = ProblemLog()

    /// Loads a configuration as `ClusterConfiguration.load` does, and checks every backend. This loads the libraries of
    /// plugins.
    /// - Parameter isLocal: whether the process with this advertised address runs on this machine. A backend that is
    ///   unavailable on this machine is an error for a local process, and a warning for a remote one.
    /// - Throws: all errors, with their locations.
    package static func load(
        text: String, source: String, overrides: Overrides = Overrides(), knownBackends: [BackendFactory],
        isLocal: @escaping (NetworkAddress) -> Bool
    ) throws(ConfigurationProblems) -> (configuration: ClusterConfiguration, warnings: ConfigurationProblems?) {
        var check = BackendCheck(isLocal: isLocal, factories: knownBackends)
        let configuration = try ClusterConfiguration.load(
            text: text, source: source, overrides: overrides, knownBackends: knownBackends
        ) { draft in
            for server in draft.servers {
                check.checkDirectory(of: server)
                check.check(server, allowsVolatile: draft.cluster["allow_volatile_storage"].boolean ?? true)
            }
            return check.errors.problems
        }
        if let message = RequestSizeLimits.difference(
            among: configuration.nodes.map { ($0.name, $0.limits.requestSizes) })
        {
            check.warnings.report("$.nodes", "warning: \(message)", at: nil)
        }
        let warnings = check.warnings.problems
        return (configuration, warnings.isEmpty ? nil : ConfigurationProblems(source: source, problems: warnings))
    }

    private mutating func checkDirectory(of server: Field) {
        let path: Field = server["backend"]["path"]
        guard let problem = path.string.flatMap(UnexpandedPath.problem) else { return }
        report(problem, at: path, of: server)
    }

    /// Reports a problem that was found on this machine, and may not exist on the server's.
    private mutating func report(_ message: String, at setting: Field, of server: Field) {
        if let address = server["advertise"].address, !isLocal(address) {
            warnings.report(setting, "warning: run this check on \(address.host) too, because here: \(message)")
        } else {
            errors.report(setting, message)
        }
    }

    private mutating func check(_ server: Field, allowsVolatile: Bool) {
        let backend: Field = server["backend"]
        let (type, library) = (backend["type"], backend["library"])
        guard let factory = factories.first(where: { $0.type == type.string }), backend["path"].value != nil,
            !factory.loadsLibrary || library.value != nil, let node = backend.effective
        else { return }
        let options: [String: OptionValue] = BackendConfiguration(EffectiveSettings(node: node)).options
        var description = BackendDescription()
        do throws(StorageError) {
            description = try factory.describe(options)
        } catch {
            let message = error.message + (error.cause.isEmpty ? "" : " (\(error.cause))")
            report(message, at: factory.loadsLibrary ? library : type, of: server)
        }
        for (name, message) in factory.rejectedOptions(options, description) {
            let origin: Origin? = backend["options"].written?.member(name)?.origin
            errors.report("\(backend.path).options.\(name)", message, at: origin)
        }
        guard description.durable == false, !allowsVolatile else { return }
        errors.report(
            type,
            """
            the backend \(quoted(factory.type)) loses all data when the process exits; choose a durable backend, or set \
            $.cluster.allow_volatile_storage to true for testing
            """)
    }
}
