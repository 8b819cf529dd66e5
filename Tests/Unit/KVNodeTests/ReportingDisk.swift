import KVProtocols
import KVSystem
import Synchronization

/// The real disk, with the free space that a test chooses.
final class ReportingDisk: StorageDisk {
    private let disk = SystemDisk()
    private let reported = Mutex<DiskSpace?>(nil)

    /// `nil` reports the real values again.
    func report(_ space: DiskSpace?) { reported.withLock { $0 = space } }

    func space(in directory: String) throws(StorageError) -> DiskSpace {
        if let space = reported.withLock({ $0 }) { return space }
        return try disk.space(in: directory)
    }

    func makeDirectory(_ path: String) throws(StorageError) -> DirectoryCreation { try disk.makeDirectory(path) }
    func permissions(ofDirectory path: String) throws(StorageError) -> UInt32? {
        try disk.permissions(ofDirectory: path)
    }
    func entryNames(in directory: String) throws(StorageError) -> [String] { try disk.entryNames(in: directory) }
    func open(_ path: String) throws(StorageError) -> any StorageFile { try disk.open(path) }
    func rename(_ path: String, to new: String) throws(StorageError) { try disk.rename(path, to: new) }
    func remove(_ path: String) throws(StorageError) { try disk.remove(path) }
    func syncDirectory(_ path: String) throws(StorageError) { try disk.syncDirectory(path) }
    func lock(_ path: String) throws(StorageError) -> any StorageLock { try disk.lock(path) }

    func create(_ path: String, length: Int) throws(StorageError) -> any StorageFile {
        try disk.create(path, length: length)
    }
}
