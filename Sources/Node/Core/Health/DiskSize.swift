import Glibc
import KVProtocols

/// The size of the disk on which a folder lies, measured once: file systems seldom grow, and a disk that hangs must not
/// hold up heartbeats.
struct DiskSize {
    /// 0 when it isn't known.
    private let bytes: UInt64

    init(of folder: String) {
        var disk = statvfs()
        bytes = statvfs(folder, &disk) == 0 ? UInt64(disk.f_blocks) * UInt64(disk.f_frsize) : 0
    }

    /// `nil` where nothing is known, or the engine has no files.
    func disk(_ figures: BackendStatistics) -> Traffic.Disk? {
        guard bytes > 0, figures.bytesFree > 0 || figures.bytesOnDisk > 0 else { return nil }
        return Traffic.Disk(size: bytes, free: figures.bytesFree)
    }
}
