/// The measured space of a disk, and the parts of it that are reserved or already needed. All sizes are in bytes.
package struct FreeSpace: Hashable, Sendable {
    var free: Int
    /// Free pages inside the backend's files. The journal cannot use them.
    var reusable = 0
    /// The free space below which the node rejects values.
    var diskReserve = 0
    /// Accepted writes that the backend has yet to store, and the part that the journal has yet to store.
    var unflushed = 0
    var unwritten = 0
    /// The longest frame for which the journal needs no new space.
    var allocated = 0
    /// How many more bytes of values the journal's reserve can hold; `nil` if there is no reserve.
    var journalReserve: Int?
    /// The capacity of that reserve, and the bytes that the journal has accepted since the disk became full.
    var reserveCapacity = 0
    var takenWhileFull = 0
    /// The full size of the ballast, and of one of its files.
    var ballast: Int
    var ballastFile: Int
    /// How much of the ballast is in use, and whether that makes the disk count as full.
    var usedBallast = 0
    var isBallastShort = false

    /// Whether the journal and the backend both have space for a write. The ballast covers small ones. A larger one
    /// that did not fit would use up the ballast and then block the journal, and with it all deletes and elections.
    func holds(_ bytes: Int, keeping kept: Int = 0) -> Bool {
        guard bytes > max(ballastFile, ballast / 4) else { return true }
        let needed = bytes + unflushed
        let forJournal = needed <= allocated ? 0 : needed
        return forJournal <= free && needed + kept - reusable <= free - forJournal
    }

    /// Whether a leader may begin a write. The margin is for followers with a little less space. If the reserves could
    /// not finish the write on a disk that fills up under it, it must also leave the disk reserve untouched.
    func admits(_ bytes: Int) -> Bool {
        holds(bytes + bytes / 4, keeping: bytes > journalReserve ?? ballast * 3 / 4 ? diskReserve : 0)
    }

    /// How many more bytes the journal can take on a full disk, and still leave a part of its reserve to deletes.
    /// Without a reserve it leaves as much of its files, and a quarter of the ballast.
    package var journalBytesForValues: Int {
        // A disk that has used ballast and reports much free space is limited by a quota or by inodes.
        let usable = isBallastShort ? min(free, ballast / 8) : free
        let unallocated = usable - ballast / 4 + (ballast - usedBallast)
        // A frame goes either into an existing file or into a new one.
        let withoutReserve = max(unallocated, allocated - reserveCapacity / 7 + min(unallocated, 0))
        let capacity = journalReserve.map { max(usable, allocated, $0) } ?? withoutReserve
        // Only deletes free the space to flush these values, and a large number of them also needs the ordinary
        // segments.
        return min(capacity - unwritten, max(reserveCapacity - takenWhileFull, usable / 2 - unflushed))
    }
}
