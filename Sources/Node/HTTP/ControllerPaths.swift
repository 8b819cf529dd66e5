internal import KVHTTP

/// Explains a node's 404 for a path that only the controller serves.
enum ControllerPaths {
    private static let paths: Set<Substring> = [
        "/", "/alarm/acknowledge", "/events", "/history", "/internal/heartbeat", "/map", "/nodes", "/partitions",
        "/policy", "/recover", "/stream", "/upgrade", "/upgrade/finish", "/controller/retire", "/join", "/tokens",
        "/tokens/backup", "/tokens/restore", "/redis/describe", "/bootstrap", "/readyz/rollout", "/policy/plan",
    ]

    static func notFound(_ path: Substring, node: String, controllerURL: String?) -> Problem {
        var problem = Problem.notFound(path: path)
        guard paths.contains(path) || path.hasPrefix("/nodes/") else { return problem }
        let location = controllerURL.map { " at \($0)" } ?? ""
        problem.detail =
            "the node \(node) does not serve \(path.prefix(200)); send this request to the controller\(location)"
        return problem
    }
}
