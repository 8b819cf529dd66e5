import Glibc

/// Reads the calling thread's scheduling times from the operating system.
enum ThreadBusyTime {
    /// The time that the thread has run, or waited for a CPU, since it started, in nanoseconds. `nil` if the operating
    /// system does not provide it; only Linux does (`/proc/thread-self/schedstat`). Costs one small read.
    static func nanoseconds() -> UInt64? {
        let descriptor = Posix.retrying { Int(open("/proc/thread-self/schedstat", O_RDONLY | O_CLOEXEC)) }
        guard descriptor >= 0 else { return nil }
        defer { _ = Posix.close(Int32(descriptor)) }
        let text = withUnsafeTemporaryAllocation(byteCount: 128, alignment: 1) { bytes -> String? in
            let count = Posix.retrying { read(Int32(descriptor), bytes.baseAddress, bytes.count) }
            guard count > 0 else { return nil }
            return String(decoding: bytes[..<count], as: UTF8.self)
        }
        return text.flatMap(parseBusyNanoseconds)
    }

    /// Parses the content of `schedstat`, `running waiting slices`, and returns the sum of the first two numbers.
    static func parseBusyNanoseconds(_ text: String) -> UInt64? {
        let numbers = text.split(whereSeparator: \.isWhitespace).prefix(2).compactMap { UInt64($0) }
        guard numbers.count == 2 else { return nil }
        let (sum, overflow) = numbers[0].addingReportingOverflow(numbers[1])
        return overflow ? nil : sum
    }
}
