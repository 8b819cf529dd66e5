package import KVConfiguration
import KVProtocols
import KVStorage
import KVSystem
import Logging

/// Reports a process's data directory, and whether it already held data. A relative path depends on the working
/// directory, so running the same command elsewhere creates a new cluster, which looks healthy but has no keys.
package struct DirectoryReport {
    let path: String
    let isNew: Bool

    init(_ directory: DataDirectory) {
        path = directory.path
        isNew = directory.isNew
    }

    /// Examines a data directory before any process has opened it.
    init(path: String) {
        self.path = DataDirectory.canonicalPath(of: path)
        do {
            isNew = try DataDirectory.storedBackendType(of: path) == nil
        } catch {
            // A directory whose backend type is unreadable is not empty. The process that opens it will report the
            // problem.
            isNew = false
        }
    }

    var state: String { isNew ? "new, empty" : "has data" }

    func log(to logger: Logger) {
        logger.notice("data directory opened", metadata: ["folder": "\(path)", "state": "\(state)"])
        guard FileSystemKind.isInMemory(path) else { return }
        logger.warning(
            "the data directory is in memory, so a restart of this machine loses its data; use a directory on a disk",
            metadata: ["folder": "\(path)"])
    }

    /// The lines that `kv up` prints about a cluster's data directories before it starts anything.
    package static func startupLines(for cluster: ClusterConfiguration) -> [String] {
        let controller = cluster.controller.map { [("controller", $0.backend)] } ?? []
        let backends = controller + cluster.nodes.map { ($0.name, $0.backend) }
        let reports = backends.map { ($0.0, DirectoryReport(path: $0.1.path)) }
        let lines = reports.map { "  \($0): \($1.path) (\($1.state))" }
        guard cluster.allowBootstrap, reports.allSatisfy({ $1.isNew }) else { return lines }
        // The absolute path reveals a start from the wrong working directory.
        let parents = Set(reports.map { parentDirectory(of: $1.path) })
        if parents.count == 1, let parent = parents.first { return ["creating a new, empty cluster in \(parent)"] }
        return ["creating a new, empty cluster in these directories:"] + lines
    }
}
