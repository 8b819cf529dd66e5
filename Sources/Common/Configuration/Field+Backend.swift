internal import KVProtocols

extension Field {
    /// Checks this `backend` against the registry. A plugin's options are checked when the plugin is opened.
    func checkBackend(_ factories: [BackendFactory], _ problems: inout ProblemLog) {
        guard let type = self["type"].string else { return }
        guard let factory = factories.first(where: { $0.type == type }) else {
            let knownNames: [String] = factories.map(\.type)
            let hint: String = nearestName(to: type, among: knownNames).map { "; did you mean \(quoted($0))?" } ?? ""
            return problems.report(
                self["type"],
                "unknown backend \(quoted(type)); available backends: \(knownNames.joined(separator: ", "))\(hint)")
        }
        let (library, options) = (self["library"], self["options"])
        if factory.loadsLibrary {
            library.require(&problems)
            guard let misplaced = options.children.first(where: { $0.name == library.name }) else { return }
            problems.report(misplaced, "library is a setting of the backend, not an option; move it out of options")
        } else {
            if library.isWritten {
                problems.report(library, "the backend \(quoted(type)) does not load a library; remove this setting")
                library.value = nil
            }
            for member in options.written?.value.members ?? [] {
                options.checkName(of: member, among: factory.options, &problems)
            }
        }
    }
}
