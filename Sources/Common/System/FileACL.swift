import CFileSystem
import Glibc
import KVProtocols

/// The POSIX ACL of a file. In a file that has one, the mode's group bits are the ACL's mask, so copying the mode
/// without the ACL would give those permissions to the file's group.
enum FileACL {
    private static let attribute = "system.posix_acl_access"
    /// The kernel's limit for the value of an extended attribute.
    private static let maximumBytes = 65_536

    /// Whether `path` is a regular file of this process's user, and has an ACL.
    static func isSet(onOwnFile path: String) -> Bool {
        var status = stat()
        return lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG && status.st_uid == geteuid()
            && lgetxattr(path, attribute, nil, 0) > 0
    }

    /// Gives an open file the ACL of the file at `path`. If that has none, removes the ACL that the open file may have
    /// inherited from its directory.
    static func copy(from path: String, to descriptor: Int32) throws(StorageError) {
        var list = [UInt8](repeating: 0, count: maximumBytes)
        let length: Int = getxattr(path, attribute, &list, maximumBytes)
        guard length >= 0 || isAbsent(errno) else { throw Posix.error("read the file's ACL", path: path) }
        let isCopied: Bool =
            length > 0
            ? fsetxattr(descriptor, attribute, list, length, 0) == 0
            : fremovexattr(descriptor, attribute) == 0 || isAbsent(errno)
        guard isCopied else { throw Posix.error("keep the file's ACL", path: path) }
    }

    private static func isAbsent(_ number: Int32) -> Bool { number == ENODATA || number == EOPNOTSUPP }
}
