/// Computes the free space of a file system in the same way for the backends, the node and the tools.
package enum FreeBytes {
    /// The free space that is reported for a file system without a fixed size, such as ramfs or an unlimited tmpfs.
    /// Only a failed write reveals that such a file system is full.
    package static let unlimited: UInt64 = 1 << 50

    /// Returns the free space in bytes. The arguments are `f_blocks`, `f_bavail` and `f_frsize` of `statvfs`.
    package static func of(blocks: some BinaryInteger, available: some BinaryInteger, blockSize: some BinaryInteger)
        -> UInt64
    {
        blocks == 0 && available == 0 ? unlimited : UInt64(available) * UInt64(blockSize)
    }
}
