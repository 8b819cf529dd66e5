import FoundationEssentials
import KVProtocols

/// Tests a backend without risk to existing data, so that problems with its options, its library or the file system
/// appear while the previous backend's data is still in place.
enum BackendTrial {
    static let name = "trial"

    /// Opens the backend in a temporary directory in `.kv`, passes it to `check`, and always removes that directory.
    /// The caller holds the lock on `directory`.
    /// - Throws: the first error from `open`, `check` or closing the backend, in this order, after the directory is
    ///   removed.
    static func run(
        in directory: String, open: (_ path: String) throws(StorageError) -> any StorageBackend,
        check: (any StorageBackend) throws(StorageError) -> Void
    ) throws(StorageError) {
        let trial = "\(directory)/.kv/\(name)"
        try remove(trial)
        try mappingFileErrors("cannot create a temporary directory to test the new backend", trial) {
            try FileManager.default.createDirectory(
                atPath: trial, withIntermediateDirectories: false, attributes: [.posixPermissions: 0o700])
        }
        let outcome = Result { () throws(StorageError) in
            let backend = try open(trial)
            let checkResult = Result { () throws(StorageError) in try check(backend) }
            let closing = Result { () throws(StorageError) in try backend.close() }
            try checkResult.get()
            try closing.get()
        }
        let removal = Result { () throws(StorageError) in try remove(trial) }
        try outcome.get()
        try removal.get()
    }

    private static func remove(_ path: String) throws(StorageError) {
        guard FileManager.default.fileExists(atPath: path) else { return }
        try mappingFileErrors("cannot remove the temporary directory used to test the new backend", path) {
            try FileManager.default.removeItem(atPath: path)
        }
    }

    /// Runs `body`, and converts a Foundation error into a `StorageError`.
    private static func mappingFileErrors(_ what: String, _ path: String, _ body: () throws -> Void)
        throws(StorageError)
    {
        do {
            try body()
        } catch {
            throw StorageError(.io, what, cause: "\(error)", path: path)
        }
    }
}
