/// The limit on a key scan's work. A leader ends a scan at this limit, and the Redis listener uses the limit to charge
/// a scan to the request's work budget.
package enum KeyScan {
    /// The maximum number of entries, including tombstones, that a scan for `limit` live keys examines.
    package static func maximumEntries(forLimit limit: Int) -> Int { min(max(4 * limit, 256), 4_096) }
}
