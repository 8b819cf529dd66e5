import CFileSystem
import Glibc

/// Lets root work in another user's directory without leaving files that the directory's owner cannot open.
package enum DirectoryOwner {
    /// Runs `body` so that the files created by this thread, and by threads that it starts, belong to the directory's
    /// owner from the moment they are created. The thread keeps root's permissions, because the owner may be unable to
    /// access the directory's path, as with a container's volume. Has no effect unless the process runs as root.
    package static func creatingFiles<Value, Failure>(
        asOwnerOf path: String, _ body: () throws(Failure) -> Value
    ) throws(Failure) -> Value {
        var status = stat()
        guard geteuid() == 0, stat(path, &status) == 0, status.st_uid != 0 else { return try body() }
        kv_create_files_as(status.st_uid, status.st_gid)
        defer { kv_create_files_as(0, getegid()) }
        return try body()
    }
}
