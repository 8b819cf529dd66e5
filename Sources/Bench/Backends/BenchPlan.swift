package import KVProtocols
package import KVMeasure

/// A workload: the kind of operations that a `BenchCell` measures. Only `mixed` combines reads and writes.
package enum BenchMix: String, Sendable, CaseIterable {
    case load, read, overwrite, scan, mixed, delete

    /// A one-line description for the report.
    package var summary: String {
        switch self {
        case .load: "new keys in ascending order, into an empty store"
        case .read: "reads of random keys"
        case .overwrite: "overwrites of random keys, in sorted batches"
        case .scan:
            """
            pages of up to \(BenchPlan.entriesPerPage) records with values, starting at a random key; one operation \
            is one page
            """
        case .mixed:
            "50% reads and 50% overwrites, alternating between single reads and one batch of writes"
        case .delete: "deletes each key once, in ascending order"
        }
    }

    var hasWrites: Bool { self != .read && self != .scan }
}

/// The parameters of a benchmark that compares backends with their baselines, such as direct calls to the library that
/// a backend wraps. Each combination of value size, mix and number of writers is a cell (`BenchCell`). "Writers" means
/// concurrent callers, even in a mix that only reads.
package struct BenchPlan: Sendable {
    /// The number of entries in a scanned page.
    package static let entriesPerPage = 100

    package var mixes = BenchMix.allCases
    /// The value sizes to measure, in bytes.
    package var valueSizes = [16, 100, 1024, 65536]
    /// The numbers of concurrent callers to model. N callers that write are modelled as one batch of N operations.
    package var writerCounts = [1, 64]
    /// The time limit of a cell, counting only the time spent in calls to the store. A cell ends earlier if it reaches
    /// `maximumOperationsPerCell`.
    package var secondsPerCell = 0.5
    package var maximumOperationsPerCell = Int.max
    package var rounds = 5
    /// The maximum number of keys in a store. A store has fewer if their values would exceed `maximumStoreBytes`.
    package var maximumKeyCount = 20_000
    package var maximumStoreBytes = 64 << 20

    package init() {}

    package func keyCount(valueBytes: Int) -> Int {
        max(writerCounts.count, min(maximumKeyCount, maximumStoreBytes / max(valueBytes, 1)))
    }

    /// - Throws: `.invalid`, naming the parameter that is out of range.
    package func validate() throws(StorageError) {
        func check(_ isValid: Bool, _ message: String) throws(StorageError) {
            guard isValid else { throw StorageError(.invalid, message) }
        }
        try check(
            !mixes.isEmpty && !valueSizes.isEmpty && !writerCounts.isEmpty,
            "specify at least one mix, size and number of writers"
        )
        try check(valueSizes.allSatisfy { 0...(16 << 20) ~= $0 }, "sizes must be 0 to \(16 << 20) bytes")
        try check(writerCounts.allSatisfy { 1...10_000 ~= $0 }, "writers must be 1 to 10000")
        try check(secondsPerCell > 0 && secondsPerCell <= 3600, "seconds per cell must be above 0 and at most 3600")
        try check(maximumOperationsPerCell >= 1, "operations per cell must be at least 1")
        try check(1...1000 ~= rounds, "rounds must be 1 to 1000")
        try check(1...100_000_000 ~= maximumKeyCount, "keys must be 1 to 100000000")
        try check(
            Set(valueSizes).count == valueSizes.count && Set(writerCounts).count == writerCounts.count,
            "specify each size and number of writers only once")
    }
}

/// One combination of value size, mix and number of writers. It is measured for every contender (backend or baseline)
/// in every round.
package struct BenchCell: Hashable, Sendable {
    package let valueBytes: Int
    package let mix: BenchMix
    package let writers: Int

    package init(valueBytes: Int, mix: BenchMix, writers: Int) {
        self.valueBytes = valueBytes
        self.mix = mix
        self.writers = writers
    }

    /// The number of concurrent reader threads. It is capped, because many more threads than CPUs would measure the
    /// system's scheduler.
    package var readThreadCount: Int { min(writers, 2 * HostInfo.cpuCount) }
}

/// The result of one contender in one cell and one round.
package struct BenchResult: Sendable {
    package var operations = 0
    /// The time spent in calls, per thread. `operations` and `rate`, in contrast, are totals of all threads.
    package var seconds = 0.0
    /// The CPU time of the measured calls, including system calls.
    package var cpuSeconds = 0.0
    package var latency = LatencyHistogram()
    /// The bytes of keys and values that were submitted for storage.
    package var bytesSubmitted: UInt64 = 0
    /// The bytes that this process wrote to disks according to the kernel; `nil` if the kernel doesn't count them.
    package var diskBytesWritten: UInt64?
    /// The bytes allocated in the directory after the measurement.
    package var bytesOnDisk: UInt64?
    /// The number of keys that occupy `bytesOnDisk`. A slow store may have fewer keys than planned, because the `load`
    /// mix stops at the time limit.
    package var storedKeys: Int?
    /// The growth in bytes of this process's private resident memory; `nil` if the system doesn't report it.
    package var privateMemoryGrowth: Int64?
    /// The growth in bytes of this process's resident file mappings; `nil` if the system doesn't report it.
    package var mappedMemoryGrowth: Int64?

    package init() {}

    /// Operations per second.
    package var rate: Double { seconds > 0 ? Double(operations) / seconds : 0 }
    package var cpuTimePerOperation: Double { operations > 0 ? cpuSeconds / Double(operations) : 0 }
}
