import FoundationEssentials
import KVProtocols
import KVStorage
import Logging

/// Moves corrupt data aside, and limits how many quarantined copies a data directory keeps. Each copy is as large as
/// the node's data, so repeated incidents would fill the disk.
struct DataQuarantine {
    static let maximumCopies = 3

    let path: String
    let logger: Logger
    /// Returns the entries of the data directory that belong to the backend.
    var backendFiles: @Sendable () throws(StorageError) -> BackendFiles = { .unknown }

    /// Records the corruption on disk, so that it is known after a restart. A failure is only logged, because the
    /// rebuild does not depend on the record.
    func recordCorruption(_ reason: String) {
        do {
            try CorruptionMarker(dataDirectory: path).record(reason)
        } catch {
            logger.warning("failed to record the corruption on disk", metadata: ["error": "\(error)"])
        }
    }

    /// Moves the corrupt data aside. Call only after the controller has confirmed that the other replicas are complete.
    func moveData(reason: String) throws(StorageError) {
        // The whole directory may have been deleted.
        guard FileManager.default.fileExists(atPath: "\(path)/.kv") else { return }
        do {
            try deleteOldestCopies()
        } catch {
            logger.warning("failed to delete old corrupt data", metadata: ["error": "\(error)"])
        }
        recordCorruption(reason)
        let quarantinePath = try DataDirectory.setAside(path, files: backendFiles())
        logger.warning(
            "corrupt data quarantined, rebuilding from the other replicas; delete it when the cluster is healthy",
            metadata: ["folder": "\(quarantinePath)", ReasonCode.logField: "\(ReasonCode.backendCorrupt)"])
    }

    private func deleteOldestCopies() throws {
        var copies: [(date: Date, path: String)] = []
        for copy in try CorruptionMarker(dataDirectory: path).quarantinedDirectories() {
            let marker = CorruptionMarker(dataDirectory: copy).reasonPath
            let date = try FileManager.default.attributesOfItem(atPath: marker)[.modificationDate] as? Date
            copies.append((date ?? .distantFuture, copy))
        }
        for copy in copies.sorted(by: { $0.date < $1.date }).dropLast(Self.maximumCopies - 1) {
            let files: BackendFiles = try backendFiles()
            let unproven = try ForeignEntries(in: copy.path, backendFiles: files.isUnknown ? .named([]) : files)
            if let name = try unproven.names.first ?? unproven.unprovenPaths().first {
                logger.warning(
                    "kept corrupt data from an earlier incident, because it may include your own files",
                    metadata: ["folder": "\(copy.path)", "file": "\(name)"])
                continue
            }
            try FileManager.default.removeItem(atPath: copy.path)
            logger.notice("deleted corrupt data from an earlier incident", metadata: ["folder": "\(copy.path)"])
        }
    }
}
