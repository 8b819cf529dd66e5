import KVProtocols
import KVSystem

/// Prevents a second `kv up` for the same cluster. Held until this object is released or the process exits.
final class InstanceLock {
    private let lock: FileLock

    /// - Parameter path: the lock file, which holds the process ID. It is created next to the controller's data
    ///   directory, or the first node's if the controller is embedded.
    /// - Throws: `CommandFailure` that names the process holding the lock.
    init(path: String) throws(CommandFailure) {
        try LogFile.createParents(of: path)
        do throws(StorageError) {
            lock = try FileLock(path) { holder in
                "this cluster is already running: process \(holder) holds \(path). "
                    + "Stop that process or use a different configuration"
            }
        } catch {
            throw CommandFailure(.error, error.code == .inUse ? error.message : "\(path): \(error.message)")
        }
    }
}
