package import KVProtocols

/// Finds valid settings that probably do not do what their author intended.
package enum ConfigurationWarnings {
    static func check(_ draft: ClusterDraft, _ warnings: inout ProblemLog) {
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
