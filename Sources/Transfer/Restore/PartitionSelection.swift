import KVEssentials
import KVProtocols

/// The partitions of the target cluster that a restore is limited to.
struct PartitionSelection {
    let selectedPartitions: Set<Int>
    private let partitionCount: Int

    /// Parses the argument of `--partitions`.
    /// - Parameters:
    ///   - text: numbers and ranges, as in `0-3,7`.
    ///   - partitionCount: the number of partitions in the target.
    init(_ text: String, partitionCount: Int) throws(TransferError) {
        guard let ranges = Wording.parseRanges(in: text[...]), ranges.allSatisfy({ $0.upperBound < partitionCount })
        else {
            throw TransferError(
                .error, "--partitions takes numbers and ranges from 0 to \(partitionCount - 1), as in 0-3,7")
        }
        selectedPartitions = Set(ranges.joined())
        self.partitionCount = partitionCount
    }

    func contains(_ key: Key) -> Bool { selectedPartitions.contains(Int(key.partition(of: partitionCount).rawValue)) }

    var description: String { Wording.ranges(Array(selectedPartitions), separator: ",") }
}
