import KVSystem

/// What takes time is measured with: clocks of the system, in nanoseconds.
package enum BenchClock {
    /// The time of a monotonic clock.
    @inline(__always)
    package static func now() -> UInt64 { Clocks.monotonicNanoseconds() }

    /// How long the processor has worked for this thread, in the program and in the kernel.
    package static func threadTime() -> UInt64 { Clocks.threadCPUNanoseconds() }

    /// How long the processors have worked for this process, in the program and in the kernel.
    package static func processTime() -> UInt64 { Clocks.processCPUNanoseconds() }
}
