import CFileSystem

package enum FileSystemKind {
    /// Whether the path is on tmpfs or ramfs. `false` if that cannot be determined.
    package static func isInMemory(_ path: String) -> Bool { kv_is_in_memory(path) }
}
