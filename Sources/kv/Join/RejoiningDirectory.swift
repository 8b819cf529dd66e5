import FoundationEssentials
import KVBackends
import KVConfiguration
import KVProtocols
import KVSecurity
import KVServer
import KVStorage

/// The data directory of a stopped node or controller that is about to rejoin an existing cluster. The directory may be
/// empty or missing.
struct RejoiningDirectory {
    /// The absolute path.
    let path: String

    func hasData() throws -> Bool {
        try DataDirectory.storedBackendType(of: path) != nil || DataDirectory.isBeingSetAside(path)
    }

    /// Whether the directory has a journal, which only nodes write.
    func hasJournal() throws -> Bool {
        let journal = "\(path)/.kv/journal"
        return try FileManager.default.fileExists(atPath: journal)
            && !FileManager.default.contentsOfDirectory(atPath: journal).isEmpty
    }

    /// Checks that the directory can be used, without changing it.
    /// - Throws: if a process is using the directory, or if it holds anything other than a node's data.
    func requireUsable() throws {
        guard try !hasData() else { return try DataDirectory.exclusiveLock(path).release() }
        try DataDirectory.requireNotNested(path)
        guard FileManager.default.fileExists(atPath: path) else { return }
        let foreignEntries: [String] = try FileManager.default.contentsOfDirectory(atPath: path).filter {
            $0 != "lost+found" && !$0.hasPrefix(".kv")
        }
        guard foreignEntries.isEmpty || FileManager.default.fileExists(atPath: "\(path)/.kv") else {
            throw CommandFailure(.error, "\(path) is neither empty nor a data directory; check --data-dir")
        }
    }

    /// Marks the directory as part of an existing cluster by saving the peers' addresses, and optionally moves its data
    /// aside. The addresses are saved first, so that an interruption cannot leave an empty, unmarked directory.
    /// - Returns: the path to which the data was moved, if any.
    func markAsPartOfCluster(peers: [String], movingDataAside: Bool) throws -> String? {
        try UnexpandedPath.check(path)
        // Create files as the owner of the nearest existing directory, because root may be preparing the directory for
        // a service account.
        var nearestExistingDirectory = URL(fileURLWithPath: path)
        while !FileManager.default.fileExists(atPath: nearestExistingDirectory.path) {
            nearestExistingDirectory.deleteLastPathComponent()
        }
        return try DirectoryOwner.creatingFiles(asOwnerOf: nearestExistingDirectory.path) {
            for directory in [path, "\(path)/.kv"] { try SecurityDirectory(path: directory).create() }
            try KnownPeers(dataDirectory: path).save(peers)
            for directory in [path, nearestExistingDirectory.path] {
                try SystemDisk(followsDirectoryLinks: true).syncDirectory(directory)
            }
            guard try movingDataAside && hasData() else { return nil }
            // The data may be corrupt. Without a readable marker, everything is moved.
            let files: BackendFiles? = (try? FolderMarker.type(of: path)).map { BackendRegistry.files(marker: $0) }
            return try DataDirectory.setAside(path, files: files ?? .unknown)
        }
    }
}
