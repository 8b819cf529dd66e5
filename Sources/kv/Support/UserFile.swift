import FoundationEssentials
import KVEssentials
import KVProtocols
import KVSystem

/// Writes a file without secrets at a path that the user has chosen.
enum UserFile {
    /// A new file gets the default mode. A file that is replaced changes atomically, and keeps its permissions.
    static func write(_ content: Data, to path: String, replacing: Bool) throws(CommandFailure) {
        try OutputLocation.check(path)
        guard FileManager.default.fileExists(atPath: path) else {
            do {
                return try content.write(to: URL(filePath: path), options: replacing ? .atomic : .withoutOverwriting)
            } catch {
                throw CommandFailure(.error, "cannot write \(path): \(error.reason)")
            }
        }
        guard replacing else {
            throw CommandFailure(.error, "cannot write \(path): it already exists; choose another name or pass --force")
        }
        do throws(StorageError) {
            try FileReplacement.write(
                Array(content), to: path, suffix: FileReplacement.userPathSuffix, keepingPermissions: true)
        } catch {
            throw CommandFailure(.error, "cannot write \(path): \(error.message)")
        }
    }
}
