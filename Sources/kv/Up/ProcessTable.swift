import Glibc
import KVSystem
import Synchronization

/// The IDs of a cluster's running processes, by name.
final class ProcessTable: Sendable {
    private let ids = Mutex<[String: pid_t]>([:])

    subscript(name: String) -> pid_t? { ids.locked { $0[name] } }

    /// Records the process ID for a name.
    /// - Parameter id: `nil` when the process has exited.
    func setProcessID(_ id: pid_t?, for name: String) { ids.locked { $0[name] = id } }
}
