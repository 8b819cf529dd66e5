import Glibc

/// The clocks of the operating system. Timeouts use the monotonic clock, and a node's expiry its `ClusterClock`.
package enum Clocks {
    package static func monotonicNanoseconds() -> UInt64 { read(CLOCK_MONOTONIC) }
    package static func monotonicMilliseconds() -> UInt64 { read(CLOCK_MONOTONIC) / 1_000_000 }
    package static func wallMilliseconds() -> UInt64 { read(CLOCK_REALTIME) / 1_000_000 }
    package static func wallMicroseconds() -> UInt64 { read(CLOCK_REALTIME) / 1_000 }
    /// Like the monotonic clock, but it also counts the time for which the machine was suspended.
    package static func bootMicroseconds() -> UInt64 { read(CLOCK_BOOTTIME) / 1_000 }
    /// Identifies this run of the kernel, and with it the origin of `bootMicroseconds`; `nil` without `/proc`.
    package static let bootID: String? = MachineMemory.contents(of: "/proc/sys/kernel/random/boot_id")
    /// CPU time of the calling thread, in user and kernel mode.
    package static func threadCPUNanoseconds() -> UInt64 { read(CLOCK_THREAD_CPUTIME_ID) }
    /// CPU time of this process, in user and kernel mode.
    package static func processCPUNanoseconds() -> UInt64 { read(CLOCK_PROCESS_CPUTIME_ID) }

    /// Reads a clock, in nanoseconds.
    private static func read(_ clock: clockid_t) -> UInt64 {
        var time = timespec()
        clock_gettime(clock, &time)
        return UInt64(max(0, time.tv_sec)) * 1_000_000_000 + UInt64(max(0, time.tv_nsec))
    }
}
