import Glibc

/// Prepares the process's limits before a server starts.
package enum ProcessLimits {
    private static let openFilesResource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)

    /// Raises the open file limit to this process's hard limit, but at most to 1,048,576, and calls
    /// `ignoreWriteSignals`. Child processes inherit both settings.
    package static func prepare() {
        ignoreWriteSignals()
        guard var limit = fileLimit() else { return }
        limit.rlim_cur = raisedFileLimit(soft: limit.rlim_cur, hard: limit.rlim_max)
        // If this fails, the server still runs, with fewer connections.
        _ = setrlimit(openFilesResource, &limit)
    }

    /// Makes writing to a closed pipe, or beyond the file size limit (`ulimit -f`), an error instead of a fatal signal.
    /// Keeps any handler that the application has installed.
    package static func ignoreWriteSignals() {
        for number in [SIGPIPE, SIGXFSZ] {
            var action = sigaction()
            if sigaction(number, nil, &action) == 0, action.__sigaction_handler.sa_handler != nil { continue }
            signal(number, SIG_IGN)
        }
    }

    /// The soft limit that `prepare` sets. It is never lower than `soft`, which an operator may have raised further.
    static func raisedFileLimit(soft: rlim_t, hard: rlim_t) -> rlim_t { max(soft, min(hard, 1 << 20)) }

    static var openFileLimit: Int { Int(clamping: fileLimit()?.rlim_cur ?? .max) }

    private static func fileLimit() -> rlimit? {
        var limit = rlimit()
        return getrlimit(openFilesResource, &limit) == 0 ? limit : nil
    }
}
