import Glibc
import KVProtocols

/// The size of the disk that holds a directory. It is measured once, because file systems seldom grow and a hung disk
/// must not delay heartbeats.
struct DiskSize {
    /// The disk's size; 0 if unknown.
    private let bytes: UInt64

    init(of directory: String) {
        var disk = statvfs()
        bytes = statvfs(directory, &disk) == 0 ? UInt64(disk.f_blocks) * UInt64(disk.f_frsize) : 0
    }

    /// Returns the disk's size and free space; `nil` if the size is unknown or the backend has no files.
    func usage(_ metrics: BackendStatistics) -> Traffic.Disk? {
        guard bytes > 0, metrics.bytesFree > 0 || metrics.bytesOnDisk > 0 else { return nil }
        return Traffic.Disk(size: bytes, free: metrics.bytesFree)
    }
}

extension BackendStatistics {
    /// The part of `bytesOnDisk` that is not live data, for reports. It includes a log that the backend overwrites from
    /// its start. `bytesReusable` omits that log, because the node admits writes by it, and a log cannot keep records.
    var reportedReusableBytes: UInt64 {
        let logBytes: UInt64 = details.first { $0.name == "reusable_log_bytes" }?.value ?? 0
        return min(bytesOnDisk, bytesReusable + min(logBytes, bytesOnDisk))
    }
}
