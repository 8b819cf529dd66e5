import Glibc
import KVProtocols
import KVServer

/// Makes a `ChildProcess` exit with its parent, even if the parent is killed and a backend hangs in the child.
enum ParentWatch {
    /// As the first argument, applies the watch to any command.
    static let flag = "--exit-with-parent"

    static func start() throws(StorageError) {
        // Only the parent holds the other end of the input.
        try WorkerThread.detach("kv-parent") {
            var byte: UInt8 = 0
            while read(STDIN_FILENO, &byte, 1) < 0, errno == EINTR {}
            _exit(1)
        }
    }

    /// - Returns: the arguments without `flag`.
    static func startIfAsked(_ arguments: [String]) throws(StorageError) -> [String] {
        guard arguments.first == flag else { return arguments }
        try start()
        return Array(arguments.dropFirst())
    }
}
