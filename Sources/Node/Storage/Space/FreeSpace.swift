/// The measured space of a disk, and the parts of it that are reserved or already needed. All sizes are in bytes.
package struct FreeSpace: Hashable, Sendable {
    var free: Int
    /// The size of the free pages inside the backend's files. The journal cannot use them.
    var reusable = 0
    /// The free space below which the node rejects values.
    var diskReserve = 0
    /// The accepted writes that the backend has yet to store. `unwritten` is the part that the journal has yet to
    /// store.
    var unflushed = 0
    var unwritten = 0
    /// The length of the longest frame for which the journal needs no new space.
    var allocated = 0
    /// How many more bytes of values the journal's reserve can hold; `nil` if there is no reserve.
    var journalReserve: Int?
    /// The capacity of the journal's reserve. `acceptedWhileFull` is the size of the writes that the journal has
    /// accepted since the disk became full.
    var reserveCapacity = 0
    var acceptedWhileFull = 0
    /// The full size of the ballast. `ballastFile` is the size of one of its files.
    var ballast: Int
    var ballastFile: Int
    /// How much of the ballast has been used. `isBallastShort` is whether the disk therefore counts as full.
    var usedBallast = 0
    var isBallastShort = false

    /// Whether the journal and the backend both have space for a write. The ballast covers small writes. A larger write
    /// that did not fit would use up the ballast and then block the journal, and with it all deletes and elections.
    func holds(_ bytes: Int, keeping kept: Int = 0) -> Bool {
        guard bytes > max(ballastFile, ballast / 4) else { return true }
        let needed = bytes + unflushed
        let forJournal = needed <= allocated ? 0 : needed
        return forJournal <= free && needed + kept - reusable <= free - forJournal
    }

    /// Whether a leader may begin a write. The margin is for followers with a little less space. If the write is too
    /// large for the reserves to finish it should the disk fill up, it must also leave the disk reserve untouched.
    func admits(_ bytes: Int) -> Bool {
        holds(bytes + bytes / 4, keeping: bytes > journalReserve ?? ballast * 3 / 4 ? diskReserve : 0)
    }

    /// How many more bytes of values the journal can accept on a full disk, while leaving a part of its reserve for
    /// deletes. Without a reserve, the journal leaves the same amount in its files, and a quarter of the ballast.
    package var journalBytesForValues: Int {
        // If ballast was needed although the disk reports much free space, the real limit is a quota or the number of
        // inodes.
        let usable = isBallastShort ? min(free, ballast / 8) : free
        let unallocated = usable - ballast / 4 + (ballast - usedBallast)
        // A frame goes either into an existing file or into a new one.
        let withoutReserve = max(unallocated, allocated - reserveCapacity / 7 + min(unallocated, 0))
        let capacity = journalReserve.map { max(usable, allocated, $0) } ?? withoutReserve
        // Only deletes can free the space to flush these values, and a large number of deletes also needs the ordinary
        // segments.
        return min(capacity - unwritten, max(reserveCapacity - acceptedWhileFull, usable / 2 - unflushed))
    }
}
