/// The limits that can end a page of a listing before it has the requested number of entries.
enum PageLimits {
    /// The maximum number of value bytes in one page. A larger value gets a page of its own.
    static let maximumValueBytes = 4 << 20
    /// The maximum number of entries examined for one page, including deleted and expired ones. It bounds how long a
    /// page occupies the core.
    static let maximumExaminedEntries = 4_096
    /// The maximum number of corrupt records that one page skips. It is limited because a leader queries all replicas
    /// for each corrupt record.
    static let maximumCorruptRecords = 64
    /// The maximum number of expired records that one page skips. It is limited because the page waits for their
    /// tombstones.
    static let maximumExpiredRecords = 1_024

    /// How many values of these lengths fit into one page. The first value always fits.
    static func fittingCount(_ lengths: some Sequence<Int>) -> Int {
        var (count, bytes) = (0, 0)
        for length in lengths {
            bytes += length
            guard bytes <= maximumValueBytes || count == 0 else { break }
            count += 1
        }
        return count
    }
}
