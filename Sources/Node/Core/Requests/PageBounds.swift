/// The limits that end a page of a listing before its limit of entries.
enum PageBounds {
    /// The limit of value bytes in one page; a longer value has a page of its own.
    static let valueBytes = 4 << 20
    /// Entries examined for one page, deleted and expired ones included: bounds how long a page occupies the core.
    static let entriesLookedAt = 4_096
    /// Damaged records that one page skips: a leader asks all members for each of them.
    static let damagedRecords = 64

    /// How many values of these lengths fit into one page: at least one, if there is any.
    static func fitting(_ lengths: some Sequence<Int>) -> Int {
        var (count, bytes) = (0, 0)
        for length in lengths {
            bytes += length
            guard bytes <= valueBytes || count == 0 else { break }
            count += 1
        }
        return count
    }
}
