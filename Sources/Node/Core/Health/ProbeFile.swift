import Glibc
import KVSystem
import Synchronization

/// A file for probing the disk. The probe writes and syncs a data block, as the journal does, because a throttled
/// volume can delay data writes while metadata writes remain fast.
final class ProbeFile: Sendable {
    private static let block = [UInt8](repeating: 0xA5, count: 4_096)
    /// `O_TMPFILE`, which Swift does not import. An unnamed file does not interfere with other tools, and a crash does
    /// not leave it behind.
    private static let tmpfileFlag: Int32 = 0o20000000 | O_DIRECTORY

    private let directory: String
    private let descriptor = Mutex<Int32>(-1)

    init(in directory: String) { self.directory = directory }

    deinit { descriptor.locked { if $0 >= 0 { close($0) } } }

    /// Writes and syncs one block, blocking until the disk has responded. Returns 0 or an `errno` value.
    func sync() -> Int32 {
        descriptor.locked { file in
            if file < 0 { file = open(directory, Self.tmpfileFlag | O_WRONLY | O_CLOEXEC, 0o600) }
            guard file >= 0, pwrite(file, Self.block, Self.block.count, 0) > 0 else { return syncDirectory() }
            return fdatasync(file) == 0 ? 0 : errno
        }
    }

    /// Syncs the directory: the fallback for a full disk, and for a file system without unnamed files.
    private func syncDirectory() -> Int32 {
        let file: Int32 = open(directory, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return errno }
        defer { close(file) }
        // Without a new timestamp, the file system would have nothing to send to the device.
        return futimens(file, nil) == 0 && fsync(file) == 0 ? 0 : errno
    }
}
