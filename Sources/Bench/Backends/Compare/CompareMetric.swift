import KVEssentials
import KVMeasure

/// A quantity by which backends are compared. The raw value is its field in the JSON output.
package enum CompareMetric: String, CaseIterable, Codable, Sendable {
    case reads = "reads_per_second"
    case writes = "writes_per_second"
    case readLatency = "read_p99_ns"
    case writeLatency = "write_p99_ns"
    case bytesPerKey = "disk_bytes_per_key"
    /// The bytes on disk after the `delete` step of a comparison.
    case afterDeletes = "disk_bytes_after_deletes"
    case memory = "memory_bytes"
    case openTime = "open_ns"
    /// The rate of reads and writes together, in the proportion that `ComparePlan.readPercent` sets.
    case mixed = "mixed_per_second"
    /// The rate at which a cluster serves that workload. It decides the recommendation. All other metrics measure the
    /// backend without a node.
    case cluster = "cluster_per_second"

    /// The metrics that get a column in the table of the backends without a node.
    static let displayed = allCases.filter { $0 != .mixed && $0 != .cluster }

    var isHigherBetter: Bool { [.reads, .writes, .mixed, .cluster].contains(self) }

    /// The smallest difference between two backends that matters. The larger value must be at least `factor` times the
    /// smaller, and exceed it by more than `amount`, which is in the metric's unit.
    var margin: (factor: Double, amount: Double) {
        switch self {
        case .reads, .writes, .mixed: (1.25, 0)
        case .cluster: (1.05, 0)
        case .readLatency, .writeLatency: (2, 0)
        case .bytesPerKey, .afterDeletes: (1.1, 0)
        case .memory: (1.25, 4 * 1024 * 1024)
        case .openTime: (2, 50e6)
        }
    }

    /// The metric's name as it is used in a sentence.
    var phrase: String {
        switch self {
        case .reads: "reads"
        case .writes: "writes"
        case .readLatency: "read p99"
        case .writeLatency: "write p99"
        case .bytesPerKey: "bytes per key"
        case .afterDeletes: "space after deletes"
        case .memory: "memory"
        case .openTime: "open time"
        case .mixed: "the mixed workload"
        case .cluster: "cluster operations"
        }
    }

    /// The two lines of the metric's column heading.
    var heading: (top: String, bottom: String) {
        switch self {
        case .reads: ("reads", "per s")
        case .writes: ("writes", "per s")
        case .readLatency: ("read", "p99")
        case .writeLatency: ("write", "p99")
        case .bytesPerKey: ("bytes", "per key")
        case .afterDeletes: ("after", "deletes")
        case .memory: ("", "memory")
        case .openTime: ("open", "time")
        case .mixed: ("mixed", "per s")
        case .cluster: ("cluster", "operations/s")
        }
    }

    func format(_ value: Double) -> String {
        switch self {
        case .reads, .writes, .mixed, .cluster: CompareText.compactCount(value)
        case .bytesPerKey:
            value < 100_000 ? Wording.groupedDigits(Int64(value.rounded())) : CompareText.compactCount(value)
        case .readLatency, .writeLatency, .openTime: BenchFormat.duration(nanoseconds: value)
        case .afterDeletes, .memory: Wording.bytes(value)
        }
    }
}
