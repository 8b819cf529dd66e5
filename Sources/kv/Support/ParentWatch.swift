import Glibc
import KVProtocols
import KVServer

/// Makes a `ChildProcess` exit with its parent, even if the parent is killed while the child is stuck in a backend
/// call.
enum ParentWatch {
    /// The flag that makes any command exit with its parent. It must be the first argument.
    static let flag = "--exit-with-parent"

    static func start() throws(StorageError) {
        // Only the parent holds the write end of standard input, so end of file means that the parent has exited.
        try WorkerThread.detach("kv-parent") {
            var byte: UInt8 = 0
            while read(STDIN_FILENO, &byte, 1) < 0, errno == EINTR {}
            _exit(1)
        }
    }

    /// Starts watching the parent if the first argument is `flag`, and returns the arguments without the flag.
    static func startIfRequested(_ arguments: [String]) throws(StorageError) -> [String] {
        guard arguments.first == flag else { return arguments }
        try start()
        return Array(arguments.dropFirst())
    }
}
