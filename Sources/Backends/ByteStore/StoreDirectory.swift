import KVProtocols
import KVSystem
import Synchronization

/// The subdirectory of a `ByteStore`. It is created and deleted under a temporary name, so that the store never opens a
/// partly created or partly deleted directory.
final class StoreDirectory: Sendable {
    /// The result of a slow size measurement is cached for this many times as long as the measurement took.
    private static let cacheTimeFactor = 100

    private let parent: String
    private let name: String
    private let secrets: [String]
    private let disk = SystemDisk(followsDirectoryLinks: true)
    private let cachedSize = Mutex<(bytes: UInt64, until: ContinuousClock.Instant)?>(nil)

    /// - Parameter secrets: the values of secret options, which are removed from error messages.
    init(in parent: String, name: String, secrets: [String]) {
        self.parent = parent
        self.name = name
        self.secrets = secrets
    }

    private var path: String { "\(parent)/\(name)" }
    private var temporaryPath: String { "\(parent)/.backend-new" }

    /// Opens the store, after creating it if necessary. Syncs the store's files first, so that all data read from the
    /// opened store is durable.
    func open(_ open: (_ path: String) throws -> any ByteStore) throws(StorageError) -> any ByteStore {
        try removeTree(temporaryPath)
        if try !disk.entryNames(in: parent).contains(name) {
            _ = try disk.makeDirectory(temporaryPath)
            do { try open(temporaryPath).close() } catch { throw wrapError("cannot create the store", error) }
            try DirectoryTree(temporaryPath).sync(includingFiles: true)
            try disk.rename(temporaryPath, to: path)
        }
        // A killed process may have left data that is readable, but not yet durable.
        try DirectoryTree(path).sync(includingFiles: true)
        try disk.syncDirectory(parent)
        let store: any ByteStore
        do { store = try open(path) } catch { throw wrapError("cannot open the store", error) }
        do throws(StorageError) {
            // Syncs only directories. The store is now open, and opening and closing one of its files here would
            // release the store's POSIX locks on that file.
            try DirectoryTree(path).sync(includingFiles: false)
        } catch let syncError {
            do { try store.close() } catch { throw wrapError("cannot close the store", error) }
            throw syncError
        }
        return store
    }

    /// Deletes the directory. The store must be closed.
    func remove() throws(StorageError) {
        try disk.rename(path, to: temporaryPath)
        try disk.syncDirectory(parent)
        try removeTree(temporaryPath)
    }

    func allocatedBytes() throws(StorageError) -> UInt64 {
        let start = ContinuousClock.now
        if let cached = cachedSize.withLock({ $0 }), start < cached.until { return cached.bytes }
        let bytes = try DirectoryTree(path).allocatedBytes()
        let elapsed = ContinuousClock.now - start
        // On a busy machine, one measurement can be very slow. The cap keeps its result from becoming very stale.
        let cacheDuration = min(elapsed * Self.cacheTimeFactor, .seconds(60))
        if elapsed > .milliseconds(10) { cachedSize.withLock { $0 = (bytes, start + cacheDuration) } }
        return bytes
    }

    /// Converts an error of the store to a `StorageError` that names the action and the path, and hides the secrets.
    func wrapError(_ action: String, _ error: any Error) -> StorageError {
        var failure = error as? StorageError ?? StorageError(.io, "\(error)")
        failure.message = "\(action): \(failure.message)"
        if failure.path.isEmpty { failure.path = path }
        return failure.redacting(secrets)
    }
}
