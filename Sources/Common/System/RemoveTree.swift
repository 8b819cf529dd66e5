import Glibc
import KVProtocols

/// Removes a file, or a directory with all its contents. Does not follow symbolic links, and ignores a missing path.
/// The removal is not synced to disk.
package func removeTree(_ path: String) throws(StorageError) {
    var status = stat()
    guard lstat(path, &status) == 0 else {
        if errno == ENOENT { return }
        throw Posix.error("inspect the file", path: path)
    }
    let disk = SystemDisk()
    guard status.st_mode & S_IFMT == S_IFDIR else { return try disk.remove(path) }
    for name in try disk.entryNames(in: path) { try removeTree("\(path)/\(name)") }
    guard rmdir(path) == 0 else { throw Posix.error("remove the directory", path: path) }
}
