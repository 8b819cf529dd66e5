import Glibc
import KVSystem

/// Information about the host and about this process.
package enum HostInfo {
    package static let cpuCount = max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN)))

    /// The total number of bytes that this process has written to all disks. Returns `nil` if that total would not
    /// include writes to `directory`, as on tmpfs, or if the kernel does not report it.
    package static func bytesWritten(ifCountedFor directory: String) -> UInt64? {
        guard fileSystem(of: directory) != "tmpfs", let text = contents("/proc/self/io") else { return nil }
        return numericField("write_bytes:", in: text)
    }

    /// The resident memory of this process in bytes. `anonymous` is private (anonymous) memory, and `mapped` is
    /// file-backed and shared memory.
    package static func residentMemory() -> (anonymous: Int64, mapped: Int64)? {
        guard let text = contents("/proc/self/status"), let anonymous = numericField("RssAnon:", in: text),
            let files = numericField("RssFile:", in: text), let shared = numericField("RssShmem:", in: text)
        else { return nil }
        return (Int64(anonymous) << 10, Int64(files + shared) << 10)
    }

    /// The private resident memory that this process is using, in bytes. This function first makes the allocator return
    /// its free pages to the system, because their reuse would otherwise hide later allocations.
    package static func memoryInUse() -> Int64? {
        // Swift's Glibc module omits malloc.h. The null handle is RTLD_DEFAULT.
        if let trim = dlsym(nil, "malloc_trim") {
            _ = unsafeBitCast(trim, to: (@convention(c) (Int) -> Int32).self)(0)
        }
        return residentMemory()?.anonymous
    }

    /// Describes the machine and the directory's file system, as names and values for the header of a report.
    package static func description(of directory: String) -> [(String, String)] {
        var system = utsname()
        var result = [("processors", String(cpuCount))]
        if uname(&system) == 0 {
            let text = { (bytes: UnsafeRawBufferPointer) in String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self) }
            let name = withUnsafeBytes(of: &system.sysname, text)
            result.append(("system", name + " " + withUnsafeBytes(of: &system.release, text)))
            result.append(("architecture", withUnsafeBytes(of: &system.machine, text)))
        }
        if let line = contents("/proc/cpuinfo")?.split(separator: "\n").first(where: { $0.hasPrefix("model name") }),
            let model = line.split(separator: ":", maxSplits: 1).last
        {
            result.insert(("processor", String(model.drop { $0 == " " })), at: 0)
        }
        result.append(("file system", fileSystem(of: directory)))
        if !Build.isOptimized { result.append(("build", "unoptimized")) }
        return result
    }

    /// The type of the file system that holds the directory, from the system's mount table.
    package static func fileSystem(of directory: String) -> String {
        guard let resolved = realpath(directory, nil) else { return "unknown" }
        defer { free(resolved) }
        let path = String(cString: resolved)
        var best: (mountPoint: Substring, type: Substring) = ("", "unknown")
        for line in contents("/proc/self/mounts")?.split(separator: "\n") ?? [] {
            let fields = line.split(separator: " ")
            guard fields.count >= 3, fields[1].count >= best.mountPoint.count else { continue }
            let containsPath = fields[1] == "/" || path == fields[1] || path.hasPrefix(fields[1] + "/")
            if containsPath { best = (fields[1], fields[2]) }
        }
        return String(best.type)
    }

    private static func numericField(_ name: String, in text: String) -> UInt64? {
        for line in text.split(separator: "\n") where line.hasPrefix(name) {
            return line.dropFirst(name.count).split { $0 == " " || $0 == "\t" }.first.flatMap { UInt64($0) }
        }
        return nil
    }

    /// The content of a small kernel file; `nil` if it does not exist.
    private static func contents(_ path: String) -> String? {
        guard let file = fopen(path, "r") else { return nil }
        defer { fclose(file) }
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        let count = fread(&buffer, 1, buffer.count, file)
        return String(decoding: buffer[..<count], as: UTF8.self)
    }
}
