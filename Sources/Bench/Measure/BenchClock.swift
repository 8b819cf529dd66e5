import KVSystem

/// The system clocks that benchmarks use, in nanoseconds.
package enum BenchClock {
    /// The time of a monotonic clock.
    @inline(__always)
    package static func now() -> UInt64 { Clocks.monotonicNanoseconds() }

    /// The CPU time of this thread: user plus system time.
    package static func threadCPUTime() -> UInt64 { Clocks.threadCPUNanoseconds() }

    /// The CPU time of this process: user plus system time.
    package static func processCPUTime() -> UInt64 { Clocks.processCPUNanoseconds() }
}
