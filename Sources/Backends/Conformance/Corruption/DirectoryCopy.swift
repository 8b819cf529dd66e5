import CTrace
import Glibc

extension FileTree {
    /// Copies the contents of a directory into an empty directory: files, subdirectories and extended attributes.
    static func copy(_ source: String, to target: String) throws {
        for name in names(source) {
            let (from, to) = ("\(source)/\(name)", "\(target)/\(name)")
            var status = stat()
            guard lstat(from, &status) == 0 else { throw failure(from) }
            if status.st_mode & S_IFMT == S_IFDIR {
                guard mkdir(to, 0o700) == 0 else { throw failure(to) }
                try copy(from, to: to)
            } else if status.st_mode & S_IFMT == S_IFREG {
                let content = content(from)
                let descriptor = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
                guard descriptor >= 0 else { throw failure(to) }
                defer { close(descriptor) }
                guard content.isEmpty || pwrite(descriptor, content, content.count, 0) == content.count else {
                    throw failure(to)
                }
                try copyAttributes(from, descriptor)
            }
        }
    }

    private static func copyAttributes(_ source: String, _ target: Int32) throws {
        var list = [UInt8](repeating: 0, count: 65_536)
        let count = list.withUnsafeMutableBytes { bytes in
            listxattr(source, bytes.baseAddress?.assumingMemoryBound(to: CChar.self), bytes.count)
        }
        guard count > 0 else { return }
        for name in list[..<count].split(separator: 0).map({ String(decoding: $0, as: UTF8.self) })
        where name.hasPrefix("user.") {
            var value = [UInt8](repeating: 0, count: 65_536)
            let length = getxattr(source, name, &value, value.count)
            guard length >= 0, fsetxattr(target, name, value, length, 0) == 0 else { throw failure(source) }
        }
    }

    static func truncate(_ path: String, to length: Int) throws {
        let code = Glibc.truncate(path, off_t(length))
        guard code == 0 else { throw failure(path) }
    }

    private static func failure(_ path: String) -> ConformanceFailure {
        ConformanceFailure("cannot copy or modify \(path): \(String(cString: strerror(errno)))")
    }
}
