import Glibc

/// Disables copy-on-write on btrfs for the files in a directory, so that they are written in place.
///
/// LMDB and SQLite memory-map small files through which processes coordinate their reads. On btrfs, once such a file
/// has been written to disk, each change needs new space, and on a full disk the process crashes with SIGBUS. Files
/// without copy-on-write lose btrfs's checksums, but every record and the journal have their own checksums.
enum NoCopyOnWrite {
    /// `FS_NOCOW_FL`, `FS_IOC_GETFLAGS` and `FS_IOC_SETFLAGS`, macros that Swift can't import.
    private static let noCopyOnWriteFlag: Int32 = 0x0080_0000
    private static let getFlagsRequest: UInt = 0x8008_6601
    private static let setFlagsRequest: UInt = 0x4008_6602

    /// Disables copy-on-write for the files and subdirectories that are created in the directory from now on. File
    /// systems other than btrfs reject the flag.
    static func apply(to directory: String) {
        let descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        var flags: Int32 = 0
        guard ioctl(descriptor, getFlagsRequest, &flags) == 0, flags & noCopyOnWriteFlag == 0 else { return }
        flags |= noCopyOnWriteFlag
        _ = ioctl(descriptor, setFlagsRequest, &flags)
    }
}
