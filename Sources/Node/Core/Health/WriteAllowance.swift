import KVProtocols
import KVReplication

/// Lets each partition write a little more while the write buffer is at its limit. A client that fills the buffer uses
/// up the allowance of its own partitions only, so writes to the others continue. Small writes get a quarter more, so
/// they also continue in a partition that they share with large ones.
struct WriteAllowance {
    /// About the memory of a record besides its value, with a long key.
    private static let recordBytes: Int = 512
    private static let smallWriteBytes: Int = 4 << 10

    private let bytesPerPartition: Int
    private var used: [PartitionID: Int] = [:]

    /// All allowances together are 5/8 of the limit, which stays below the size at which followers drop records.
    init(bufferLimit: Int, partitions: Int) { bytesPerPartition = bufferLimit / 2 / max(partitions, 1) }

    /// Returns whether the write fits, and if so, charges it.
    mutating func admit(_ operation: Operation, in partition: PartitionID) -> Bool {
        let bytes: Int = operation.storedBytes + operation.keys.count * Self.recordBytes
        let total: Int = used[partition, default: 0] + bytes
        let extra: Int = bytes <= Self.smallWriteBytes ? bytesPerPartition / 4 : 0
        guard total <= bytesPerPartition + extra else { return false }
        used[partition] = total
        return true
    }

    /// Call while the buffer is below its limit.
    mutating func renew() { if !used.isEmpty { used = [:] } }
}
