import KVProtocols

/// Records in a data directory that its backend is unusable. A marker is needed because the checks at the next start
/// may not detect the same fault. The marker files are in `.kv`, and move with the data when it is quarantined.
package struct CorruptionMarker: Sendable {
    private static let reasonFileName = "corrupt"
    private static let crashesFileName = "crashes"
    static let fileNames = [reasonFileName, crashesFileName]

    private let directory: String
    private let disk = SystemDisk()

    package init(dataDirectory: String) { directory = DataDirectory.canonicalPath(of: dataDirectory) }

    private var kvDirectory: String { "\(directory)/.kv" }
    package var reasonPath: String { "\(kvDirectory)/\(Self.reasonFileName)" }
    /// The path of the file that counts crashes. A signal handler appends one byte to it for each crash during a
    /// backend write.
    package var crashCountPath: String { "\(kvDirectory)/\(Self.crashesFileName)" }

    /// Returns the first 4 KiB of the recorded reason why the backend is unusable; `nil` if there is none.
    package func reason() throws(StorageError) -> String? { try readTextIfExists(reasonPath) }

    package func crashCount() throws(StorageError) -> Int { try readTextIfExists(crashCountPath)?.utf8.count ?? 0 }

    /// Records the reason why the backend is unusable. Durable on return.
    package func record(_ reason: String) throws(StorageError) {
        try DataDirectory.writeText(reason, kvDirectory, Self.reasonFileName, disk)
    }

    package func resetCrashCount() throws(StorageError) {
        if try crashCount() > 0 { try disk.remove(crashCountPath) }
    }

    /// Returns the paths of the subdirectories that hold data moved aside because of corruption.
    package func quarantinedDirectories() throws(StorageError) -> [String] {
        var found: [String] = []
        for name in try disk.entryNames(in: directory) where name.hasPrefix(DataDirectory.setAsidePrefix) {
            let path = "\(directory)/\(name)"
            if try CorruptionMarker(dataDirectory: path).reason() != nil { found.append(path) }
        }
        return found
    }

    private func readTextIfExists(_ path: String) throws(StorageError) -> String? {
        do {
            return try DataDirectory.readText(path, disk)
        } catch  where ["ENOENT", "ENOTDIR"].contains(error.cause) {
            return nil
        }
    }
}
