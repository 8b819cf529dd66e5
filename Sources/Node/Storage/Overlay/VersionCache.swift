import Glibc
import KVProtocols

/// The versions of recently written or requested keys, so that another write of the same key need not look up the
/// replaced version in the backend. Entries may be evicted at any time. An entry that is present agrees with the
/// overlay (the write buffer) and the backend.
///
/// Each key has two possible positions in this table, and a new key evicts one of the entries if both are taken. A key
/// is identified by its *tag*, a 64-bit hash that no client can predict. Memory pages are touched only as they are
/// used.
final class VersionCache {
    private struct Entry {
        /// The hash of the key and its partition; 0 if the entry is empty.
        var tag: UInt64
        var sequence: UInt64
        var ballotCounter: UInt64
        var ballotNode: UInt32
    }

    /// The mask that turns a tag into the first of its two adjacent positions.
    private let mask: UInt64
    private let entries: UnsafeMutablePointer<Entry>
    /// Each partition's salt for its tags. Changing a salt invalidates all entries of that partition.
    private var salts: [UInt64]
    private var lastSalt: UInt64
    /// The secret key of the hash function, derived from the process's random hash seed.
    private let secret = (UInt64(truncatingIfNeeded: 0.hashValue), UInt64(truncatingIfNeeded: 1.hashValue))

    /// - Parameter capacity: the number of entries in the table, a power of two; the default takes 4 MiB. Simulations
    ///   use 2: all keys then share the same positions, so evictions are frequent and do not depend on the process's
    ///   hash seed.
    init(partitions: Int, capacity: Int = 1 << 17) {
        mask = UInt64(capacity - 2)
        let memory = calloc(capacity, MemoryLayout<Entry>.stride)
        guard let memory else { preconditionFailure("no memory for the versions of keys") }
        entries = memory.bindMemory(to: Entry.self, capacity: capacity)
        salts = (0..<partitions).map { UInt64($0) }
        lastSalt = UInt64(partitions)
    }

    deinit { free(entries) }

    private func tag(_ partition: Int, _ key: Key) -> UInt64 {
        var hash = SipHash(key0: secret.0, key1: secret.1)
        hash.absorb(salts[partition])
        hash.absorb(key.bytes)
        return max(1, hash.finish())
    }

    /// Returns the entry with this tag; `nil` when there is none.
    @inline(__always)
    private func find(_ tag: UInt64) -> UnsafeMutablePointer<Entry>? {
        let first = entries + Int(tag & mask)
        if first.pointee.tag == tag { return first }
        return first[1].tag == tag ? first + 1 : nil
    }

    func version(_ partition: Int, _ key: Key) -> Version? {
        guard let entry = find(tag(partition, key))?.pointee else { return nil }
        return Version(
            ballot: Ballot(counter: entry.ballotCounter, node: NodeID(entry.ballotNode)), sequence: entry.sequence)
    }

    func set(_ partition: Int, _ key: Key, _ version: Version) {
        let tag = tag(partition, key)
        let entry = Entry(
            tag: tag, sequence: version.sequence, ballotCounter: version.ballot.counter,
            ballotNode: version.ballot.node.rawValue)
        if let existing = find(tag) {
            existing.pointee = entry
            return
        }
        let first = entries + Int(tag & mask)
        // If both positions are taken, the lowest bit of the new sequence number selects the entry to evict.
        first[first.pointee.tag == 0 ? 0 : first[1].tag == 0 ? 1 : Int(version.sequence & 1)] = entry
    }

    func forget(_ partition: Int, _ key: Key) { find(tag(partition, key))?.pointee.tag = 0 }

    func forgetPartition(_ partition: Int) {
        lastSalt += 1
        salts[partition] = lastSalt
    }
}
