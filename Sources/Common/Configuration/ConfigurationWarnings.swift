package import KVProtocols

/// Finds valid settings that probably do not do what their author intended.
package enum ConfigurationWarnings {
    /// Explains a path that relies on a shell; `nil` for any other path.
    package static func unexpanded(_ path: String) -> String? {
        guard path.hasPrefix("~") || path.hasPrefix("$") || path.contains("${") else { return nil }
        return "the path \(quoted(path)) is used as written, because ~ and variables are not expanded. Use an "
            + "absolute path, after moving any directory that was created under this one"
    }

    static func check(_ draft: ClusterDraft, _ warnings: inout ProblemLog) {
        let backends: [BackendDraft] = ([draft.controller].compactMap(\.self) + draft.nodes.map(\.server)).map(
            \.backend)
        for case let path? in [draft.securityDirectory] + backends.flatMap({ [$0.path, $0.library] }) {
            if let message = unexpanded(path.value) { warnings.report(path, "warning: \(message)") }
        }
        let nodes: [(name: String, limits: RequestSizeLimits)] = draft.nodes.compactMap(\.value).map {
            ($0.name, $0.limits.requestSizes)
        }
        if let message = RequestSizeLimits.difference(among: nodes) {
            warnings.report("$.nodes", "warning: \(message)", at: nil)
        }
    }
}

extension LimitsConfiguration {
    package var requestSizes: RequestSizeLimits {
        RequestSizeLimits(value: maxValueBytes, redisValue: maxRedisValueBytes, body: maxBodyBytes)
    }
}
