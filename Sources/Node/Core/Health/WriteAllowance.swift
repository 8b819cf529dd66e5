import KVProtocols
import KVReplication
import KVStorage

/// A per-partition budget of bytes that may still be written while the write buffer is at its limit. A client that
/// fills the buffer uses up only the allowance of the partitions that it writes to, so writes to other partitions
/// continue. The smaller a write is, the larger is its allowance, by up to 25%. Small writes thus also continue in a
/// partition whose allowance larger ones have used up.
struct WriteAllowance {
    /// The approximate memory use of a record with a long key, excluding its value.
    private static let recordOverheadBytes: Int = 512

    private let bytesPerPartition: Int
    private var usedBytes: [PartitionID: Int] = [:]

    /// Divides half of `bufferLimit` among the partitions. With the extra 25% for small writes, the allowances total
    /// at most 5/8 of the limit, so the buffer stays below the size at which followers drop records.
    init(bufferLimit: Int, partitions: Int) { bytesPerPartition = bufferLimit / 2 / max(partitions, 1) }

    func fits(_ operation: Operation, in partition: PartitionID) -> Bool {
        let bytes = Self.bytes(of: operation)
        let extra: Int = SpacePolicy.share(ofSmallWriteReserve: bytesPerPartition / 4, forWriteOf: bytes)
        return usedBytes[partition, default: 0] + bytes <= bytesPerPartition + extra
    }

    mutating func charge(_ operation: Operation, in partition: PartitionID) {
        usedBytes[partition, default: 0] += Self.bytes(of: operation)
    }

    private static func bytes(of operation: Operation) -> Int {
        operation.journalBytes + operation.keys.count * recordOverheadBytes
    }

    /// Resets all allowances. Call it while the buffer is below its limit.
    mutating func reset() { if !usedBytes.isEmpty { usedBytes = [:] } }
}
