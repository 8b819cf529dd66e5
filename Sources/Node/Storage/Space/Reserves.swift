import KVProtocols

/// The sizes of a node's reserves for a full disk, in bytes. They are derived from the volume and the largest write.
package struct Reserves: Hashable, Sendable {
    /// The default size of a ballast file. The other disk space thresholds are multiples of this size, so a simulation
    /// can scale them all.
    package static let defaultUnitBytes = 256 << 10
    /// The size of the journal's reserve, as a multiple of the maximum value size. Space equal to one value is kept for
    /// deletes. The rest is enough for three values, even if they belong to transactions, which store each value twice.
    private static let valuesPerReserve = 8

    /// The size of the journal's reserve for the configured limits.
    package var journalBytes: Int
    /// The size of the journal's reserve for the largest writes that peers or a restore can send.
    package var maximumJournalBytes: Int

    /// - Parameters:
    ///   - valueBytes: the maximum size of a value.
    ///   - transactionBytes: the maximum size of the writes that one transaction record lists.
    package init(valueBytes: Int, transactionBytes: Int) {
        let valueCount = Self.valuesPerReserve
        let needed = max(valueCount * valueBytes, 2 * transactionBytes * valueCount / (valueCount - 1))
        // Round up to whole mebibytes.
        journalBytes = (needed + 0xF_FFFF) & ~0xF_FFFF
        maximumJournalBytes = max(journalBytes, valueCount * ValueLimits.defaults.redis)
    }

    /// The reserves that are large enough for any Redis command.
    package static let maximum = Reserves(valueBytes: ValueLimits.defaults.redis, transactionBytes: 0)

    /// The range of sizes that the journal's reserve can have on a volume. The reserve takes at most a quarter of the
    /// volume.
    /// - Parameter volumeBytes: the size of the volume; 0 if unknown.
    func journalReserveSizes(volumeBytes: UInt64) -> ClosedRange<Int> {
        let limit = volumeBytes > 0 ? Int(clamping: volumeBytes / 4) : .max
        return min(journalBytes, limit)...min(maximumJournalBytes, limit)
    }

    /// The disk reserve: the free space below which a node rejects writes other than deletes. The default reserve takes
    /// at most an eighth of the volume.
    /// - Parameter volumeBytes: the size of the volume; 0 if unknown.
    static func diskReserveBytes(configured: Int, volumeBytes: UInt64) -> UInt64 {
        let bytes = UInt64(max(0, configured))
        return configured == DiskReserve.defaultBytes && volumeBytes > 0 ? min(bytes, volumeBytes / 8) : bytes
    }

    /// The number of ballast files: as many as fill a sixteenth of the volume, but at least 4 and at most 32.
    static func ballastFileCount(volumeBytes: UInt64, unitBytes: Int) -> Int {
        min(max(Int(clamping: volumeBytes / 16) / unitBytes, 4), 32)
    }
}
