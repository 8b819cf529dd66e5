import Glibc

/// Makes `kv` stoppable as PID 1 of a container. The kernel drops the signals that PID 1 does not handle, so without
/// handlers only SIGKILL would stop the process.
enum ContainerInitProcess {
    /// Gives SIGTERM and SIGINT their usual effect. A command that shuts down gracefully replaces these handlers.
    static func exitOnSignals() {
        guard getpid() == 1 else { return }
        for number in [SIGTERM, SIGINT] { signal(number) { _exit(128 + $0) } }
    }
}
