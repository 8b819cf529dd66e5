import KVController
import KVProtocols

/// The partitions of the target cluster that a restore is limited to.
struct PartitionSelection {
    private let numbers: Set<Int>
    private let count: Int

    /// Parses the argument of `--partitions`.
    /// - Parameters:
    ///   - text: numbers and ranges, as in `0-3,7`.
    ///   - count: the number of partitions in the target; `nil` if the target's release does not report that number.
    init(_ text: String, of count: Int?) throws(CommandFailure) {
        guard let count else {
            throw CommandFailure(.error, "--partitions needs cluster level 8; run `kv upgrade finish` first")
        }
        guard let ranges = Wording.ranges(in: text[...]), ranges.allSatisfy({ $0.upperBound < count }) else {
            throw CommandFailure(.error, "--partitions takes numbers and ranges from 0 to \(count - 1), as in 0-3,7")
        }
        numbers = Set(ranges.joined())
        self.count = count
    }

    func contains(_ key: Key) -> Bool { numbers.contains(Int(key.partition(of: count).rawValue)) }

    var description: String { Wording.ranges(Array(numbers), separator: ",") }

    var label: String { Wording.label(ofPartitions: Array(numbers)) }
}
