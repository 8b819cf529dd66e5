import KVProtocols
import KVSystem
import Synchronization

/// The real disk, with the free space that a test chooses.
final class ReportingDisk: StorageDisk {
    private let disk = SystemDisk()
    private let reported = Mutex<DiskRoom?>(nil)

    /// `nil` reports the real values again.
    func report(_ room: DiskRoom?) { reported.withLock { $0 = room } }

    func room(in folder: String) throws(StorageError) -> DiskRoom {
        if let room = reported.withLock({ $0 }) { return room }
        return try disk.room(in: folder)
    }

    func makeFolder(_ path: String) throws(StorageError) -> FolderCreation { try disk.makeFolder(path) }
    func permissions(ofFolder path: String) throws(StorageError) -> UInt32? { try disk.permissions(ofFolder: path) }
    func names(in folder: String) throws(StorageError) -> [String] { try disk.names(in: folder) }
    func open(_ path: String) throws(StorageError) -> any StorageFile { try disk.open(path) }
    func rename(_ path: String, to new: String) throws(StorageError) { try disk.rename(path, to: new) }
    func remove(_ path: String) throws(StorageError) { try disk.remove(path) }
    func syncFolder(_ path: String) throws(StorageError) { try disk.syncFolder(path) }
    func lock(_ path: String) throws(StorageError) -> any StorageLock { try disk.lock(path) }

    func create(_ path: String, length: Int) throws(StorageError) -> any StorageFile {
        try disk.create(path, length: length)
    }
}
