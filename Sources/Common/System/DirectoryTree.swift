import Glibc
import KVProtocols

/// A directory and its contents, recursively. Symbolic links are not followed, and entries that disappear during a
/// traversal are skipped.
package struct DirectoryTree {
    private let root: String

    package init(_ root: String) { self.root = root }

    /// The disk space that the tree occupies.
    package func allocatedBytes() throws(StorageError) -> UInt64 {
        var bytes: UInt64 = 0
        try Self.walk(root) { _, status in bytes += UInt64(status.st_blocks) * 512 }
        return bytes
    }

    /// Makes all directory entries durable, and also all file contents if `includingFiles` is set.
    package func sync(includingFiles: Bool) throws(StorageError) {
        try Self.walk(root) { path, status throws(StorageError) in
            if status.st_mode & S_IFMT == S_IFDIR { return try Posix.syncDirectory(path) }
            guard includingFiles, status.st_mode & S_IFMT == S_IFREG else { return }
            let descriptor = try Posix.open(path, O_RDONLY, "open the file")
            defer { _ = Posix.close(descriptor) }
            guard fsync(descriptor) == 0 else { throw Posix.error("sync the file", path: path) }
        }
    }

    /// Traverses the tree in post-order: a directory is visited after its entries. `visit` receives each path and the
    /// result of `lstat` for it.
    private static func walk(_ path: String, _ visit: (String, stat) throws(StorageError) -> Void) throws(StorageError)
    {
        var status = stat()
        do throws(StorageError) {
            guard lstat(path, &status) == 0 else { throw Posix.error("inspect the file", path: path) }
            if status.st_mode & S_IFMT == S_IFDIR {
                for name in try SystemDisk().entryNames(in: path).sorted() { try walk("\(path)/\(name)", visit) }
            }
            try visit(path, status)
        } catch  where error.cause == "ENOENT" {
            return
        }
    }
}
