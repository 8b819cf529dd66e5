/// The bound that a leader's key scans and the Redis work budget share.
package enum KeyScan {
    /// How many entries, including deleted ones, a scan for `limit` live keys examines at most.
    package static func maximumEntries(forLimit limit: Int) -> Int { min(max(4 * limit, 256), 4_096) }
}
