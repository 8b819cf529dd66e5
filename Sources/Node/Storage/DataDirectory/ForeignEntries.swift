import Glibc
import KVProtocols

/// The entries of a data directory that belong to neither the node nor its backend: a user's files, a mounted volume,
/// another node's directory. Maintenance never moves or deletes them.
package struct ForeignEntries {
    package let names: [String]
    private let path: String
    private let files: BackendFiles
    private let disk: any StorageDisk

    /// - Parameter files: the files of the directory's backend.
    package init(in path: String, backendFiles files: BackendFiles) throws(StorageError) {
        try self.init(in: DataDirectory.canonicalPath(of: path), backendFiles: files, SystemDisk())
    }

    init(in path: String, backendFiles files: BackendFiles, _ disk: any StorageDisk) throws(StorageError) {
        self.path = path
        self.files = files
        self.disk = disk
        let candidates = try disk.entryNames(in: path).filter {
            DataDirectory.mayBelongToBackend($0) && !$0.hasPrefix(".backend")
        }
        var names: [String] = []
        for name in candidates where try !files.includes(name, in: path) {
            if !files.isUnknown || Self.isCertainlyForeign(name, in: path) { names.append(name) }
        }
        self.names = names.sorted()
    }

    /// Returns the relative paths of foreign entries inside the backend's own subdirectories, with which they can move.
    package func nestedPaths() throws(StorageError) -> [String] {
        guard case .named(let directories, let foreignChildren?) = files else { return [] }
        var paths: [String] = []
        for name in directories.intersection(try disk.entryNames(in: path)) where !Self.isFile(name, in: path) {
            let directory: String = "\(path)/\(name)"
            paths += foreignChildren(try disk.entryNames(in: directory), directory).map { "\(name)/\($0)" }
        }
        return paths.sorted()
    }

    /// Returns the relative paths that must be kept when the backend's files are deleted, in addition to `names`. Reads
    /// every value of a backend with a file per key, because a user's copy of a key has a valid header.
    package func unprovenPaths() throws(StorageError) -> [String] {
        guard case .onePerKey(let recognizer) = files else { return try nestedPaths() }
        return try recognizer.unverifiedRecords(in: path).sorted()
    }

    /// Returns the entries that stay in place when the data is moved aside. If a copy has dropped all attributes, keys
    /// cannot be told from a user's files, so both move.
    static func staying(in path: String, backendFiles files: BackendFiles, _ disk: any StorageDisk) throws(StorageError)
        -> [String]
    {
        let names: [String] = try ForeignEntries(in: path, backendFiles: files, disk).names
        guard case .onePerKey(let recognizer) = files, try recognizer.hasLostAttributes(path) else { return names }
        return names.filter { $0.hasPrefix(".") || !isFile($0, in: path) }
    }

    /// Checks that a backend can store its files in the data directory without a name conflict with the foreign
    /// entries.
    /// - Parameter created: the names of the entries that the backend has created in another directory, which it needs
    ///   in addition to `files`.
    /// - Throws: `.foreign`, with the names of the conflicting entries.
    package func requireNoNameConflicts(for files: BackendFiles, created: [String] = []) throws(StorageError) {
        var needed = Set(created)
        if case .named(let backendNames, _) = files { needed.formUnion(backendNames) }
        // A backend with a file per key moves an entry away when it needs the name, but some entries must not move.
        let conflicts = names.filter {
            needed.contains($0) || files.isOnePerKey && !$0.hasPrefix(".") && Self.mustStay($0, in: path)
        }
        guard !conflicts.isEmpty else { return }
        let listed = conflicts.prefix(3).map { "'\($0)'" }.joined(separator: ", ")
        let more = conflicts.count > 3 ? " and \(conflicts.count - 3) more" : ""
        let reason = files.isOnePerKey ? "can need these names for keys" : "needs the same names"
        throw StorageError(
            .foreign,
            "the data directory also contains \(listed)\(more), but the backend \(reason); move them elsewhere",
            path: path)
    }

    private static func isFile(_ name: String, in path: String) -> Bool {
        var status = stat()
        return lstat("\(path)/\(name)", &status) == 0 && status.st_mode & S_IFMT == S_IFREG
    }

    /// Whether the entry `mustStay`, or is a directory that this user cannot write.
    private static func isCertainlyForeign(_ name: String, in path: String) -> Bool {
        var status = stat()
        let entry = "\(path)/\(name)"
        return mustStay(name, in: path)
            || lstat(entry, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR && access(entry, W_OK) != 0
    }

    /// Whether the entry is a mount point or a data directory.
    private static func mustStay(_ name: String, in path: String) -> Bool {
        var (parent, status) = (stat(), stat())
        let entry = "\(path)/\(name)"
        guard stat(path, &parent) == 0, lstat(entry, &status) == 0 else { return false }
        if status.st_dev != parent.st_dev { return true }
        return status.st_mode & S_IFMT == S_IFDIR && access("\(entry)/.kv", F_OK) == 0
    }
}
