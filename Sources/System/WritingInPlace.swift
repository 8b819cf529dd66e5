import Glibc

/// Makes btrfs write the files of a folder in place, instead of copying on write.
///
/// lmdb and sqlite map small files into memory, through which processes coordinate their reads. On btrfs each change to
/// these files needs new space once they were written to the disk, and without space the process ends (SIGBUS). Such
/// files lose btrfs's checksums, but every record and the journal have their own.
enum WritingInPlace {
    /// `FS_NOCOW_FL`, `FS_IOC_GETFLAGS` and `FS_IOC_SETFLAGS`, macros that Swift can't import.
    private static let flag: Int32 = 0x0080_0000
    private static let readFlags: UInt = 0x8008_6601
    private static let writeFlags: UInt = 0x4008_6602

    /// Applies to files and folders created in the folder from here on. File systems other than btrfs don't know the
    /// flag and refuse it.
    static func begin(in folder: String) {
        let descriptor = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        var flags: Int32 = 0
        guard ioctl(descriptor, readFlags, &flags) == 0, flags & flag == 0 else { return }
        flags |= flag
        _ = ioctl(descriptor, writeFlags, &flags)
    }
}
