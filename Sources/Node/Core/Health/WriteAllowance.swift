import KVProtocols
import KVReplication

/// A per-partition budget of bytes that may still be written while the write buffer is at its limit. A client that
/// fills the buffer uses up only the allowance of the partitions that it writes to, so writes to other partitions
/// continue. Small writes get a 25% larger allowance, so they also continue in a partition that they share with large
/// writes.
struct WriteAllowance {
    /// The approximate memory use of a record with a long key, excluding its value.
    private static let recordOverheadBytes: Int = 512
    private static let smallWriteBytes: Int = 4 << 10

    private let bytesPerPartition: Int
    private var usedBytes: [PartitionID: Int] = [:]

    /// Divides half of `bufferLimit` among the partitions. With the extra 25% for small writes, the allowances total
    /// 5/8 of the limit, so the buffer stays below the size at which followers drop records.
    init(bufferLimit: Int, partitions: Int) { bytesPerPartition = bufferLimit / 2 / max(partitions, 1) }

    func fits(_ operation: Operation, in partition: PartitionID) -> Bool {
        let bytes = Self.bytes(of: operation)
        let extra: Int = bytes <= Self.smallWriteBytes ? bytesPerPartition / 4 : 0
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
