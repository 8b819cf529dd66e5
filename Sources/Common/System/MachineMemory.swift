import Glibc

/// Finds how much memory this process may use.
package enum MachineMemory {
    /// The lowest of the physical memory and the limits of the process's control groups, in bytes.
    package static var limitBytes: Int? {
        let (pages, pageSize) = (sysconf(Int32(_SC_PHYS_PAGES)), sysconf(Int32(_SC_PAGESIZE)))
        let physical: Int? = pages > 0 && pageSize > 0 ? pages * pageSize : nil
        return [physical, cgroupLimit(reading: contents)].compactMap { $0 }.min()
    }

    /// The lowest memory limit of the process's cgroup and its ancestors, for cgroup v1 or v2.
    /// - Parameter read: returns a file's text, or `nil` if it cannot be read.
    package static func cgroupLimit(reading read: (String) -> String?) -> Int? {
        let mounts = (read("/proc/self/mountinfo") ?? "").split(separator: "\n").compactMap(Mount.init)
        var limits: [Int] = []
        for line in (read("/proc/self/cgroup") ?? "").split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3, fields[1].isEmpty || fields[1].split(separator: ",").contains("memory") else {
                continue
            }
            for mount in mounts where mount.isCgroupV2 == fields[1].isEmpty {
                // Spellings of "no limit", such as "max", either do not parse as integers or are huge.
                limits += mount.limitFiles(of: fields[2]).compactMap { file in
                    read(file).flatMap(parseLimit)
                }
            }
        }
        return limits.filter { $0 > 0 }.min()
    }

    /// Parses the limit in a cgroup file. With cgroup v1, a container cannot see its ancestors' files, but
    /// `memory.stat` has the lowest of their limits.
    private static func parseLimit(in text: String) -> Int? {
        let (lines, name) = (text.split(separator: "\n"), "hierarchical_memory_limit ")
        return (lines.first { $0.hasPrefix(name) }?.dropFirst(name.count) ?? lines.first).flatMap { Int($0) }
    }

    /// A cgroup file system that can have memory limits.
    private struct Mount {
        let isCgroupV2: Bool
        /// The path components of the cgroup at the mount point. In a container, this is often the container's cgroup.
        private let rootCgroup: [Substring]
        private let mountPoint: Substring

        init?(_ line: Substring) {
            let fields = line.split(separator: " ")
            guard let dash = fields.firstIndex(of: "-"), dash > 4, dash + 3 < fields.count else { return nil }
            isCgroupV2 = fields[dash + 1] == "cgroup2"
            let hasMemoryController =
                fields[dash + 1] == "cgroup" && fields[dash + 3].split(separator: ",").contains("memory")
            guard isCgroupV2 || hasMemoryController else { return nil }
            rootCgroup = fields[3].split(separator: "/")
            mountPoint = fields[4]
        }

        /// The paths of the files that may hold a memory limit, for `group` and its ancestors within this mount.
        func limitFiles(of group: Substring) -> [String] {
            let path = group.split(separator: "/")
            let relativePath = path.starts(with: rootCgroup) ? Array(path.dropFirst(rootCgroup.count)) : []
            // Above `memory.high`, the kernel throttles the process so heavily that it is effectively down.
            let names: [Substring] =
                isCgroupV2 ? ["memory.max", "memory.high"] : ["memory.limit_in_bytes", "memory.stat"]
            return (0...relativePath.count).flatMap { depth in
                names.map { ([mountPoint] + relativePath[..<depth] + [$0]).joined(separator: "/") }
            }
        }
    }

    /// Reads a text file; `nil` if it cannot be read.
    static func contents(of path: String) -> String? {
        let descriptor = Int32(Posix.retrying { Int(open(path, O_RDONLY | O_CLOEXEC)) })
        guard descriptor >= 0 else { return nil }
        defer { _ = Posix.close(descriptor) }
        var (text, buffer): ([UInt8], [UInt8]) = ([], Array(repeating: 0, count: 4_096))
        while true {
            let count = Posix.retrying { read(descriptor, &buffer, 4_096) }
            guard count > 0 else { return count == 0 ? String(decoding: text, as: UTF8.self) : nil }
            text += buffer[..<count]
        }
    }
}
