import Glibc
import KVProtocols

/// The real path of a folder. People keep data behind links (`/var/lib/kv` on another disk). Links
/// above the folder, and one in place of it, are resolved once, here. Inside a data folder no link is followed.
extension DataFolder {
    /// The absolute path of a folder without links, whether or not the folder exists yet. A relative path is relative
    /// to the working directory. Parts that can't be resolved stay as they are; opening the path then reports the
    /// reason.
    public static func place(of path: String) -> String {
        if let found = realPath(path) { return found }
        var above = path[...]
        while above.count > 1, above.hasSuffix("/") { above.removeLast() }
        let name = above.split(separator: "/").last.map(String.init) ?? ""
        // A link with a missing target stays: creating a folder there would hide that a disk is not mounted.
        guard !above.isEmpty, above != "/", ![".", "..", ""].contains(name), !isThere(String(above)) else {
            return path
        }
        above.removeLast(name.count)
        let parent = place(of: above.isEmpty ? "." : String(above))
        return parent.hasSuffix("/") ? parent + name : "\(parent)/\(name)"
    }

    /// Rejects a new data directory below another one, because wiping the outer one would delete it too.
    /// - Throws: `.invalid`.
    package static func requireOutsideOthers(_ path: String) throws(StorageError) {
        var inner = place(of: path)
        while case let outer = parentFolder(of: inner), outer != inner {
            guard !isThere("\(outer)/.kv/\(markerName)") else {
                throw StorageError(
                    .invalid, "the directory is inside the data directory \(outer); choose one outside it", path: path)
            }
            inner = outer
        }
    }

    private static func realPath(_ path: String) -> String? {
        guard let found = realpath(path, nil) else { return nil }
        defer { free(found) }
        return String(cString: found)
    }

    private static func isThere(_ path: String) -> Bool {
        var status = stat()
        return lstat(path, &status) == 0
    }
}
