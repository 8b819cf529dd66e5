import Glibc

/// The memory and CPU time that this process uses.
package struct ProcessUsage {
    package static var processID: Int { Int(getpid()) }

    package let userMicroseconds: Int
    package let systemMicroseconds: Int
    /// The resident memory, and the part of it that is not a mapped file, in bytes. `nil` without `/proc`.
    package let memory: (resident: Int, anonymous: Int)?

    package init() {
        var usage: rusage = rusage()
        getrusage(RUSAGE_SELF.rawValue, &usage)
        userMicroseconds = usage.ru_utime.tv_sec * 1_000_000 + usage.ru_utime.tv_usec
        systemMicroseconds = usage.ru_stime.tv_sec * 1_000_000 + usage.ru_stime.tv_usec
        let text: String = MachineMemory.contents(of: "/proc/self/statm") ?? ""
        let pages: [Int] = text.split(separator: " ").compactMap { Int($0) }
        let pageSize: Int = sysconf(Int32(_SC_PAGESIZE))
        memory = pages.count > 2 ? (pages[1] * pageSize, (pages[1] - pages[2]) * pageSize) : nil
    }
}
