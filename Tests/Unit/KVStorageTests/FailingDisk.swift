import KVProtocols
import Synchronization

@testable import KVSimulatedStorage
@testable import KVStorage

/// The real disk, which fails from a chosen modifying call on, as if the process had crashed there.
final class FailingDisk: StorageDisk {
    private let disk = SystemDisk()
    private let left: Mutex<Int>

    /// - Parameter calls: the number of modifying calls that still succeed.
    init(after calls: Int) { left = Mutex(calls) }

    var hasFailed: Bool { left.withLock { $0 < 0 } }

    private func change<Result>(_ body: () throws(StorageError) -> Result) throws(StorageError) -> Result {
        let works = left.withLock { left in
            left -= 1
            return left >= 0
        }
        guard works else { throw StorageError(.io, "the process ended here") }
        return try body()
    }

    func makeDirectory(_ path: String) throws(StorageError) -> DirectoryCreation {
        try change { () throws(StorageError) in try disk.makeDirectory(path) }
    }
    func permissions(ofDirectory path: String) throws(StorageError) -> UInt32? {
        try disk.permissions(ofDirectory: path)
    }
    func entryNames(in directory: String) throws(StorageError) -> [String] { try disk.entryNames(in: directory) }
    func open(_ path: String) throws(StorageError) -> any StorageFile { try disk.open(path) }
    func create(_ path: String, length: Int) throws(StorageError) -> any StorageFile {
        try change { () throws(StorageError) in try disk.create(path, length: length) }
    }
    func rename(_ path: String, to new: String) throws(StorageError) {
        try change { () throws(StorageError) in try disk.rename(path, to: new) }
    }
    func remove(_ path: String) throws(StorageError) {
        try change { () throws(StorageError) in try disk.remove(path) }
    }
    func syncDirectory(_ path: String) throws(StorageError) {
        try change { () throws(StorageError) in try disk.syncDirectory(path) }
    }
    func space(in directory: String) throws(StorageError) -> DiskSpace { try disk.space(in: directory) }
    func lock(_ path: String) throws(StorageError) -> any StorageLock { try disk.lock(path) }
}
