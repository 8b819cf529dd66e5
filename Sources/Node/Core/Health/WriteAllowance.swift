import KVProtocols
import KVReplication

/// Lets each partition write a little more while the write buffer is at its limit. A client that fills the buffer uses
/// up the allowance of its own partitions only, so small writes to the others continue.
struct WriteAllowance {
    /// About the memory of a record besides its value, with a long key.
    private static let recordBytes: Int = 512

    private let bytesPerPartition: Int
    private var used: [PartitionID: Int] = [:]

    /// All allowances together are half the limit, which stays below the size at which followers drop records.
    init(bufferLimit: Int, partitions: Int) { bytesPerPartition = bufferLimit / 2 / max(partitions, 1) }

    /// Returns whether the write fits, and if so, charges it.
    mutating func admit(_ operation: Operation, in partition: PartitionID) -> Bool {
        let total: Int = used[partition, default: 0] + operation.storedBytes + operation.keys.count * Self.recordBytes
        guard total <= bytesPerPartition else { return false }
        used[partition] = total
        return true
    }

    /// Call while the buffer is below its limit.
    mutating func renew() { if !used.isEmpty { used = [:] } }
}
