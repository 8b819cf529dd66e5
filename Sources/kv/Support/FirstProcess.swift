import Glibc

/// The kernel drops the signals that a container's first process does not handle, so nothing but SIGKILL would stop it.
enum FirstProcess {
    /// Gives SIGTERM and SIGINT their usual effect. A command that shuts down gracefully replaces these handlers.
    static func exitOnSignals() {
        guard getpid() == 1 else { return }
        for number in [SIGTERM, SIGINT] { signal(number) { _exit(128 + $0) } }
    }
}
