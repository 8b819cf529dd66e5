import Glibc
import KVProtocols

/// The temporary files of paths that several processes may write at the same time.
///
/// Each writer has its own name, `PATH.RANDOM.kv-partial`, so none can publish another's unfinished content. It holds a
/// lock on its file, which tells that file from the leftover of a killed writer.
enum PartialFile {
    /// Marks the files that may be deleted. A common suffix such as ".new" could match one of the user's files.
    private static let suffix = ".kv-partial"
    /// How long the leftover of another name is kept. Its writer may be on a machine whose locks are not visible here.
    private static let graceSeconds = 3_600

    /// Creates and locks a temporary file for `path`, after deleting the leftovers in its directory.
    static func create(for path: String, mode: mode_t) throws(StorageError) -> (file: SystemFile, path: String) {
        deleteLeftovers(beside: path)
        while true {
            let name = "\(path).\(String(UInt64.random(in: .min ... .max), radix: 36))\(suffix)"
            let descriptor: Int32 = open(name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, mode)
            guard descriptor >= 0 else { throw Posix.error("create the file", path: path) }
            let file = SystemFile(descriptor, length: 0, path: path)
            // On a file system without locks, no other writer can lock the file either, so none deletes it.
            Posix.waitForLock(descriptor)
            // Another writer may have taken the file for a leftover before it was locked.
            if access(name, F_OK) == 0 || errno != ENOENT { return (file, name) }
        }
    }

    /// Renames a file unless `path` exists.
    /// - Throws: an error with the cause `EEXIST` if it does.
    static func publish(_ temporaryPath: String, asNew path: String) throws(StorageError) {
        if link(temporaryPath, path) == 0 {
            // If this fails, the second name is a leftover like any other.
            unlink(temporaryPath)
            return
        }
        // Some file systems, such as FAT, have no links. There, a moment remains between the check and the rename.
        var status = stat()
        guard errno != EEXIST, lstat(path, &status) != 0 else {
            throw StorageError(.invalid, "it already exists", cause: "EEXIST", path: path)
        }
        try SystemDisk().rename(temporaryPath, to: path)
    }

    /// Deletes what it can. A leftover that remains only takes space, so it is no reason to fail a write.
    private static func deleteLeftovers(beside path: String) {
        let directory: String = parentDirectory(of: path)
        let ownPrefix: String = "\(path.split(separator: "/").last ?? "")."
        for name in (try? SystemDisk().entryNames(in: directory)) ?? [] where name.hasSuffix(suffix) {
            let leftover: String = "\(directory)/\(name)"
            var status = stat()
            guard lstat(leftover, &status) == 0, status.st_mode & S_IFMT == S_IFREG,
                name.hasPrefix(ownPrefix) || status.st_mtim.tv_sec < time(nil) - graceSeconds,
                let descriptor = try? Posix.open(leftover, O_RDONLY | O_NONBLOCK, "open the file")
            else { continue }
            if flock(descriptor, LOCK_SH | LOCK_NB) == 0 { unlink(leftover) }
            _ = Posix.close(descriptor)
        }
    }
}
