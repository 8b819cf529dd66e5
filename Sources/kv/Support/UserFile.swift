import FoundationEssentials
import KVEssentials
import KVProtocols
import KVSystem

/// Writes a file without secrets at a path that the user has chosen.
enum UserFile {
    /// A new file gets the default mode. A file that is replaced changes atomically, and keeps its permissions.
    static func write(_ content: Data, to path: String, replacing: Bool) throws(CommandFailure) {
        try OutputLocation.check(path)
        do throws(StorageError) {
            try FileReplacement(sharedPath: path, replacing: replacing, .kept(newMode: 0o666)).commit(Array(content))
        } catch {
            let advice: String = error.cause == "EEXIST" ? "; choose another name or pass --force" : ""
            throw CommandFailure(.error, "cannot write \(path): \(error.message)\(advice)")
        }
    }
}
