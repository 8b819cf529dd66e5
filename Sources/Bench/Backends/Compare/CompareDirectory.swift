import Glibc
import KVEssentials
package import KVProtocols
import KVMeasure
import SystemPackage

/// The directory that the user chose for a comparison. The comparison touches only one new subdirectory.
package struct CompareDirectory: Sendable {
    private let path: String

    /// - Throws: `.invalid` unless the path is a writable directory.
    package init(_ path: String) throws(StorageError) {
        guard !path.isEmpty, access(path + "/", W_OK | X_OK) == 0 else {
            throw StorageError(
                .invalid, "--path must be an existing, writable directory",
                cause: path.isEmpty ? "" : Errno(rawValue: errno).description, path: path)
        }
        self.path = path
    }

    /// Names and values that describe the machine and the file system.
    package var machineDescription: [(String, String)] { HostInfo.description(of: path) }

    /// A warning if results from this directory would mislead; `nil` if the directory is on a disk.
    package var warning: String? {
        let type = HostInfo.fileSystem(of: path)
        guard type == "tmpfs" || type == "ramfs" else { return nil }
        return "the directory is in memory (\(type)), where syncs cost nothing; pass --path with a directory on your "
            + "data disk"
    }

    /// Checks that the free space covers a generous estimate for the stores and clusters of all candidates, which exist
    /// at the same time.
    /// - Throws: `.full` if there are not enough free bytes or inodes.
    package func checkSpace(
        for data: CompareData, _ candidates: [CompareCandidate], _ plan: ComparePlan
    ) throws(StorageError) {
        var status = statvfs()
        guard statvfs(path, &status) == 0 else {
            throw StorageError(.io, "cannot read the free space", cause: Errno(rawValue: errno).description, path: path)
        }
        let hasFileBackend = candidates.contains { $0.type == "file" }
        let batches = CompareBatches(data)
        let recordBytes = Double(data.totalBytes + 64 * data.keyCount)
        // Allow for half-empty B-tree pages or LSM levels, and for overwritten records that a backend has not yet
        // reclaimed.
        let overwritesPerKey = Double(plan.rounds * batches.batchesPerRound * batches.batchSize) / Double(data.keyCount)
        let perStore = recordBytes * (2.5 + min(1, overwritesPerKey)) + Double(8 << 20)
        // A node also has a journal, and receives new keys. Their number depends on the machine's speed, so it is the
        // node's disk reserve that keeps them from filling the disk.
        let perCluster = Double(ComparePlan.nodeCount) * (perStore + Double(64 << 20))
        let fileCount = hasFileBackend ? (1 + ComparePlan.nodeCount) * data.keyCount : 0
        let needed = Double(candidates.count) * (perStore + perCluster) + Double(fileCount) * 4096
        let free = Double(FreeBytes.of(blocks: status.f_blocks, available: status.f_bavail, blockSize: status.f_frsize))
        let advice = "use fewer --keys or --backends, or another --path"
        guard needed <= free else {
            throw StorageError(
                .full,
                "the comparison needs up to \(Wording.bytes(needed)), but only \(Wording.bytes(free)) is "
                    + "free; \(advice)", path: path)
        }
        // File systems without a fixed number of inodes report a total of 0.
        guard !hasFileBackend || status.f_files == 0 || status.f_favail >= fileCount + 1000 else {
            throw StorageError(
                .full, "the file backend needs \(fileCount) inodes, but only \(status.f_favail) are free; \(advice)",
                path: path)
        }
    }

    /// Runs `body` with a new subdirectory of mode 0700, and removes the subdirectory afterwards, even after an error.
    /// - Parameter onCleanupFailure: receives the error if the subdirectory cannot be removed.
    package func withWorkspace<Value>(
        onCleanupFailure: (StorageError) -> Void, _ body: (String) async throws -> Value
    ) async throws -> Value {
        let directory = try BenchDirectory(in: path, name: "compare")
        defer {
            do throws(StorageError) { try directory.remove() } catch { onCleanupFailure(error) }
        }
        return try await body(directory.path)
    }
}
