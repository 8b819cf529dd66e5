public import KVProtocols

extension ClusterConfiguration {
    /// Parses a configuration, applies the overrides, fills in defaults and validates the result. Pure: it opens no
    /// files and resolves no host names. O(length + nodes²).
    ///
    /// - Parameters:
    ///   - text: strict JSON of at most 4 MiB.
    ///   - source: the name of the text in error messages, usually the file's path.
    ///   - overrides: values from flags and environment variables, which take precedence over the text.
    ///   - knownBackends: the backend registry, which determines the valid backend types and option names.
    /// - Throws: all problems in one error, each with its location and JSON path.
    public static func load(
        text: String, source: String, overrides: Overrides = Overrides(), knownBackends: [BackendFactory]
    ) throws(ConfigurationProblems) -> ClusterConfiguration {
        try load(text: text, source: source, overrides: overrides, knownBackends: knownBackends) { _ in [] }
    }

    /// Implements the public `load`.
    /// - Parameter additionalCheck: an additional check, whose problems are reported together with all other problems.
    static func load(
        text: String, source: String, overrides: Overrides, knownBackends: [BackendFactory],
        additionalCheck: (ClusterDraft) -> [ConfigurationProblem]
    ) throws(ConfigurationProblems) -> ClusterConfiguration {
        var problems = ProblemLog()
        problems.add(overrides.problems)
        var root: JSONNode
        do throws(JSONParseError) {
            root = try JSONReader.read(text)
        } catch {
            problems.report("", error.message, at: error.origin)
            throw ConfigurationProblems(source: source, problems: problems.problems)
        }
        overrides.apply(to: &root, &problems)
        return try validate(
            root, source: source, knownBackends: knownBackends, problems: problems, additionalCheck: additionalCheck)
    }

    /// Validates a JSON tree from any source.
    /// - Parameter problems: the problems found so far.
    static func validate(
        _ root: JSONNode, source: String, knownBackends: [BackendFactory], problems: ProblemLog = ProblemLog(),
        additionalCheck: (ClusterDraft) -> [ConfigurationProblem] = { _ in [] }
    ) throws(ConfigurationProblems) -> ClusterConfiguration {
        var problems = problems
        let draft = ClusterDraft(root, factories: knownBackends, &problems)
        draft.checkRelations(&problems)
        problems.add(additionalCheck(draft))
        guard problems.problems.isEmpty, let document = draft.root.effective, let policy = draft.policy else {
            throw ConfigurationProblems(source: source, problems: problems.problems)
        }
        return ClusterConfiguration(EffectiveSettings(node: document), policy: policy, isOnLoopback: draft.isOnLoopback)
    }
}
