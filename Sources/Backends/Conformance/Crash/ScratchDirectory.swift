import Glibc
import KVProtocols

/// A temporary directory that is removed when this object is released.
final class ScratchDirectory {
    let path: String

    init(in parent: String) throws {
        var template = Array("\(parent)/kv-conformance-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw ConformanceFailure("cannot create a directory in \(parent): \(String(cString: strerror(errno)))")
        }
        path = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    deinit { FileTree.remove(path) }

    /// Creates an empty subdirectory, replacing any existing directory of that name, and returns its path.
    func makeEmptySubdirectory(_ name: String) throws -> String {
        let directory = "\(path)/\(name)"
        FileTree.remove(directory)
        guard mkdir(directory, 0o700) == 0 else {
            throw ConformanceFailure("cannot create the directory \(directory): \(String(cString: strerror(errno)))")
        }
        return directory
    }

    /// Creates a scratch directory for data that need not be durable. The directory is in `/dev/shm` if `/dev/shm` is
    /// available and the backend works there, and otherwise in the suite's temporary directory.
    static func preferringMemory(for suite: ConformanceSuite) throws -> ScratchDirectory {
        if access("/dev/shm", W_OK) == 0 {
            let directory = try ScratchDirectory(in: "/dev/shm")
            let context = BackendContext(
                path: try directory.makeEmptySubdirectory("trial"), partitions: ConformanceSuite.partitions,
                options: suite.options)
            do throws(StorageError) {
                let backend = try suite.factory.open(context)
                try backend.apply([.metadata(.node, "trial", [1])])
                try backend.close()
                return directory
            } catch {
                // The backend does not work in `/dev/shm`, so use the suite's temporary directory.
            }
        }
        return try ScratchDirectory(in: suite.temporaryFolder)
    }
}
