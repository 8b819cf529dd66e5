import Glibc
import Logging

/// Prepares the process's limits before a server starts.
package enum ProcessLimits {
    /// Raises the limit of open files to the maximum for this process, and makes writing to a closed pipe, or beyond
    /// the file size limit (`ulimit -f`), an error instead of a fatal signal. Children inherit all of it.
    package static func prepare() {
        signal(SIGPIPE, SIG_IGN)
        signal(SIGXFSZ, SIG_IGN)
        guard var limit = openFiles(), limit.rlim_cur < limit.rlim_max else { return }
        limit.rlim_cur = min(limit.rlim_max, 1 << 20)
        // A server also runs with the old limit, but with fewer connections.
        _ = setrlimit(fileResource, &limit)
    }

    /// The maximum number of concurrent connections of a server. Further ones wait until one ends, whereas a server
    /// that runs out of file descriptors serves nobody.
    static func connections(logger: Logger) -> Int {
        guard let limit = openFiles()?.rlim_cur, limit < rlim_t(wantedConnections + filesOfItsOwn) else {
            return wantedConnections
        }
        let connections = max(Int(limit) / 2, Int(limit) - filesOfItsOwn)
        logger.warning(
            """
            low open file limit: clients beyond the connection limit must wait; raise the limit (ulimit -n, \
            LimitNOFILE)
            """,
            metadata: ["files": "\(limit)", "connections": "\(connections)"])
        return connections
    }

    /// The limit of connections to all Redis listeners together, from the files that HTTP does not need.
    static var redisConnections: Int {
        let files = Int(clamping: openFiles()?.rlim_cur ?? .max)
        return min(wantedRedisConnections, max(files / 4, files - wantedConnections - filesOfItsOwn))
    }

    private static let wantedRedisConnections = 16_384
    private static let wantedConnections = 4_096
    /// The number of files for the storage engine, the journal and the other nodes.
    private static let filesOfItsOwn = 512

    private static func openFiles() -> rlimit? {
        var limit = rlimit()
        return getrlimit(fileResource, &limit) == 0 ? limit : nil
    }

    private static let fileResource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
}
