/// The measured space of a disk, and the parts of it that are reserved or already needed. All sizes are in bytes.
///
/// A node has three reserves for a full disk. The disk reserve is a threshold of free space. The journal's reserve is
/// space that is set aside for journal entries. The `Ballast` consists of filler files that can be removed.
package struct FreeSpace: Hashable, Sendable {
    /// The free space that the disk reports.
    var free: Int
    /// The size of the free pages inside the backend's files. The journal cannot use them.
    var reusable = 0
    /// The threshold of free space below which the node rejects writes that store values.
    var diskReserve = 0
    /// The size of the accepted writes that the backend has yet to store.
    var unflushed = 0
    /// The part of `unflushed` that the journal has yet to store.
    var unjournaled = 0
    /// The size of the largest journal frame that fits into the space that the journal has already allocated.
    var journalAllocated = 0
    /// How many more bytes of values the journal's reserve can hold; `nil` if there is no reserve.
    var journalReserveLeft: Int?
    /// The capacity of the journal's reserve.
    var journalReserveCapacity = 0
    /// The size of the writes that the journal has accepted since the disk became full.
    var acceptedWhileFull = 0
    /// The full size of the ballast.
    var ballast: Int
    /// The size of one of the ballast's files.
    var ballastFileSize: Int
    /// The size of the ballast files that have been removed to free space.
    var usedBallast = 0
    /// Whether the disk counts as full because ballast has been used.
    var isBallastShort = false

    /// Whether the journal and the backend both have space for a write. A small write always fits, because the ballast
    /// covers it. A larger write is checked, because accepting one that does not fit would use up the ballast and then
    /// block the journal, and with it all deletes and elections.
    /// - Parameter kept: the space that must remain free after a larger write.
    func hasSpace(_ bytes: Int, keepingFree kept: Int = 0) -> Bool {
        guard bytes > max(ballastFileSize, ballast / 4) else { return true }
        let needed = bytes + unflushed
        let forJournal = needed <= journalAllocated ? 0 : needed
        return forJournal <= free && needed + kept - reusable <= free - forJournal
    }

    /// Whether a leader may begin a write. The write's size is increased by a quarter, to allow for followers with a
    /// little less space. If the write is too large to be finished on a full disk from the journal's reserve (or,
    /// without one, from the ballast), the write must also leave `diskReserve` bytes free.
    func admitsNewWrite(_ bytes: Int) -> Bool {
        hasSpace(bytes + bytes / 4, keepingFree: bytes > journalReserveLeft ?? ballast * 3 / 4 ? diskReserve : 0)
    }

    /// How many more bytes of values the journal can accept on a full disk, while leaving a part of its reserve for
    /// deletes. If the journal has no reserve, as much space is kept for deletes in its existing files instead, and a
    /// quarter of the ballast is kept too.
    package var journalBytesForValues: Int {
        // If ballast was needed although the disk reports much free space, the real limit is a quota or the number of
        // inodes.
        let usable = isBallastShort ? min(free, ballast / 8) : free
        let unallocated = usable - ballast / 4 + (ballast - usedBallast)
        // A frame goes either into an existing file or into a new one.
        let withoutReserve = max(unallocated, journalAllocated - journalReserveCapacity / 7 + min(unallocated, 0))
        let capacity = journalReserveLeft.map { max(usable, journalAllocated, $0) } ?? withoutReserve
        // Values that are accepted on a full disk can be flushed only after deletes have freed space. The values must
        // therefore not fill the journal's ordinary segments (those outside its reserve), which a large number of
        // deletes also needs.
        return min(capacity - unjournaled, max(journalReserveCapacity - acceptedWhileFull, usable / 2 - unflushed))
    }
}
