import Glibc

/// The clocks of the operating system. Timeouts use the monotonic clock; only expiry uses wall-clock time.
package enum Clocks {
    package static func monotonicNanoseconds() -> UInt64 { read(CLOCK_MONOTONIC) }
    package static func monotonicMilliseconds() -> UInt64 { read(CLOCK_MONOTONIC) / 1_000_000 }
    package static func wallMilliseconds() -> UInt64 { read(CLOCK_REALTIME) / 1_000_000 }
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
