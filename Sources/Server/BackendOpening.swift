import KVProtocols
import KVStorage
import Logging

/// Opens a process's backend at startup.
enum BackendOpening {
    /// Opens the backend, and uses the data directory's reserved space if the disk is full. Retries every second while
    /// another process, such as a forgotten `sqlite3` shell, has a transaction open on the backend's files.
    /// - Throws: the backend's errors, except `.inUse`.
    static func open(
        in directory: DataDirectory, logger: Logger,
        with open: (_ path: String) throws(StorageError) -> any StorageBackend
    ) async throws -> any StorageBackend {
        var isWaiting = false
        while true {
            switch attempt(in: directory, open) {
            case .success(let backend):
                if isWaiting { logger.notice("backend lock released, resuming startup") }
                return backend
            case .failure(let error):
                guard error.code == .inUse else { throw error }
                if !isWaiting {
                    logger.warning(
                        "startup paused: the backend is locked by another process", metadata: ["error": "\(error)"])
                }
                isWaiting = true
            }
            try await Task.sleep(for: .seconds(1))
        }
    }

    private static func attempt(
        in directory: DataDirectory, _ open: (String) throws(StorageError) -> any StorageBackend
    ) -> Result<any StorageBackend, StorageError> {
        Result { () throws(StorageError) in
            try directory.ballast.retryingOnFullDisk { () throws(StorageError) in try open(directory.backendPath) }
        }
    }
}
