import FoundationEssentials
import KVProtocols

/// Tests a node's newly configured backend in a temporary directory, before the data of the backend that it replaces is
/// moved aside. A problem with the new backend's options, its library or the file system therefore appears while the
/// existing data is still untouched.
enum BackendTrial {
    static let directoryName = "trial"

    /// Opens the backend in a temporary directory in `.kv`, passes it to `check`, and always removes that directory.
    /// The caller holds the lock on `directory`.
    /// - Throws: the first error from `open`, `check` or closing the backend, in this order, after the directory is
    ///   removed.
    static func run(
        in directory: String, open: (_ path: String) throws(StorageError) -> any StorageBackend,
        check: (any StorageBackend) throws(StorageError) -> Void
    ) throws(StorageError) {
        let trialPath = "\(directory)/.kv/\(directoryName)"
        try remove(trialPath)
        try mappingFileErrors("cannot create a temporary directory to test the new backend", trialPath) {
            try FileManager.default.createDirectory(
                atPath: trialPath, withIntermediateDirectories: false, attributes: [.posixPermissions: 0o700])
        }
        let outcome = Result { () throws(StorageError) in
            let backend = try open(trialPath)
            let checkResult = Result { () throws(StorageError) in try check(backend) }
            let closeResult = Result { () throws(StorageError) in try backend.close() }
            try checkResult.get()
            try closeResult.get()
        }
        let removalResult = Result { () throws(StorageError) in try remove(trialPath) }
        try outcome.get()
        try removalResult.get()
    }

    private static func remove(_ path: String) throws(StorageError) {
        guard FileManager.default.fileExists(atPath: path) else { return }
        try mappingFileErrors("cannot remove the temporary directory used to test the new backend", path) {
            try FileManager.default.removeItem(atPath: path)
        }
    }

    /// Runs `body`, and converts a Foundation error into a `StorageError`.
    private static func mappingFileErrors(_ message: String, _ path: String, _ body: () throws -> Void)
        throws(StorageError)
    {
        do {
            try body()
        } catch {
            throw StorageError(.io, message, cause: "\(error)", path: path)
        }
    }
}
