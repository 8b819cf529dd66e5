/// The limit on a key scan's work. A leader uses it to end a scan, and the Redis listener to budget a request's work.
package enum KeyScan {
    /// The maximum number of entries, including tombstones, that a scan for `limit` live keys examines.
    package static func maximumEntries(forLimit limit: Int) -> Int { min(max(4 * limit, 256), 4_096) }
}
