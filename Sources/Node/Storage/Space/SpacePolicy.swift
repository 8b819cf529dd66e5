/// Decides which writes a node has space for, from a snapshot of the state of the node's disk and write buffer.
///
/// The rules that users rely on:
/// - While the journal works, a full disk accepts deletes. While half of the journal's reserve is unused, a full disk
///   also accepts removals: writes that remove elements from a value, such as a pop from a list.
/// - A write is rejected as `full` only if a disk lacks space. If a flush is merely behind, the write waits.
/// - A follower stores every write that a leader in the same state accepts.
package struct SpacePolicy: Hashable, Sendable {
    package enum Disk: CaseIterable, Sendable {
        case writable
        /// The disk has too little free space for client writes, but the journal still accepts entries.
        case low
        /// The disk is read-only, or so full that the journal has stopped.
        case blocked
        case corrupt
    }

    /// How an amount compares with its limit. Leaders stop at the limit (`overLimit`) and followers at twice the limit
    /// (`overTwiceLimit`), so that a follower seldom drops a write that its leader has accepted.
    package enum Level: CaseIterable, Comparable, Sendable { case belowLimit, overLimit, overTwiceLimit }

    package struct Write: Hashable, Sendable {
        package enum Kind: CaseIterable, Sendable {
            case deletes
            /// A write that consists of deletes and `ReclaimNote`s: small records in which an application, such as
            /// Redis, lists the records that it has yet to delete.
            case reclaimNotes
            /// Puts that rewrite a record only to remove data from it, such as Redis's LPOP, LTRIM and XACK.
            case removals
            /// Any other write, such as an ordinary put.
            case values
        }

        package var kind: Kind
        /// The size of the write in the journal.
        package var bytes: Int
        /// Whether so many peers would drop the write for lack of space that it cannot reach a write quorum.
        package var isBlockedByPeers = false
        /// Whether the write fits into its partition's allowance: the amount that the partition may still add while the
        /// write buffer is over its limit.
        package var fitsPartitionAllowance = true

        package init(_ kind: Kind, bytes: Int) {
            self.kind = kind
            self.bytes = bytes
        }
    }

    package enum Decision: Hashable, Sendable {
        case accept
        /// The write must wait, and is decided again after a flush.
        case delay
        case full
        case overloaded
        case corrupt
    }

    package var disk = Disk.writable
    /// The size of the write buffer, compared with the `overlay_bytes` setting. A large write reaches `overTwiceLimit`
    /// up to a quarter of the limit earlier. A node that falls behind another leader's bulk load thus keeps space for
    /// small writes in the partitions that it leads.
    package var writeBuffer = Level.belowLimit
    /// The amount of unflushed writes, compared with the share of the free space and inodes that they may use.
    package var flushBacklog = Level.belowLimit
    /// Whether the backend currently accepts no writes.
    package var isFlushBlocked = false
    /// Whether half of the ballast (disk space set aside for when the disk is full) is used up. The rest is then kept
    /// for deletes.
    package var acceptsDeletesOnly = false
    /// The disk's free space; `nil` if the disk does not report its size, or if the write is too small for the free
    /// space to matter.
    package var space: FreeSpace?

    /// The bytes of a reserve that a write may use: nearly all for a tiny write, and none from 8 KiB on. With a single
    /// threshold, a flood of writes just below it would use up the reserve.
    package static func share(ofSmallWriteReserve reserve: Int, forWriteOf bytes: Int) -> Int {
        let largeWriteBytes: Int = 8 << 10
        return reserve * max(0, largeWriteBytes - bytes) / largeWriteBytes
    }

    /// Whether a leader may propose the write.
    package func decideAsLeader(write: Write) -> Decision {
        switch disk {
        case .corrupt: return .corrupt
        case .blocked: return .full
        case .low: if write.kind == .values || write.kind == .removals && !acceptsRemoval(write.bytes) { return .full }
        case .writable: break
        }
        if write.isBlockedByPeers { return .full }
        // With `.low`, the only writes that get this far are those that release disk space. They ignore the write
        // buffer's limit, because flushing the buffer needs the space that they release. The journal's space still
        // bounds them.
        if disk == .low { return .accept }
        if writeBuffer == .overTwiceLimit { return .overloaded }
        if writeBuffer == .overLimit, isFlushBlocked || !write.fitsPartitionAllowance { return .overloaded }
        if write.kind == .deletes { return .accept }
        if flushBacklog != .belowLimit { return .delay }
        return write.kind == .reclaimNotes || space?.admitsNewWrite(write.bytes) != false ? .accept : .full
    }

    /// Decides whether a follower may store records. If not, the follower drops the records, and the leader resends
    /// them.
    /// - Parameter bytes: the size of their values, excluding `ReclaimNote`s.
    package func decideAsFollower(valueBytes bytes: Int) -> Decision {
        if disk == .corrupt { return .corrupt }
        if writeBuffer == .overTwiceLimit, disk != .low || bytes > 0 { return .overloaded }
        guard bytes > 0 else { return .accept }
        if acceptsDeletesOnly { return .full }
        if flushBacklog == .overTwiceLimit { return .delay }
        if space?.hasSpace(bytes) != false { return .accept }
        return flushBacklog == .overLimit ? .delay : .full
    }

    /// Whether a node with a full disk may put this many bytes into its journal's reserve, to finish a write that is in
    /// flight.
    package func mayUseReserve(bytes: Int) -> Bool {
        (disk == .low || disk == .blocked) && writeBuffer == .belowLimit && bytes <= space?.journalBytesForValues ?? 0
    }

    /// Whether a node with a full disk may, as a leader, begin a write of kind `.removals`. Half of the journal's
    /// reserve stays free for the removals that the node receives as a follower, because dropping one would block the
    /// deletes of that removal's partition.
    package func acceptsRemoval(_ bytes: Int) -> Bool {
        guard disk == .low, let space else { return false }
        return mayUseReserve(bytes: bytes + max(space.journalReserveCapacity, space.ballast) / 2)
    }
}
