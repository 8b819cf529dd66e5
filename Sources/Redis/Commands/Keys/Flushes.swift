/// A set of FLUSHALL and FLUSHDB commands.
package struct Flushes: Hashable, Sendable {
    /// One bit for the FLUSHDB of each database number, followed by one bit for FLUSHALL.
    package private(set) var bits: UInt64

    package init(bits: UInt64 = 0) { self.bits = bits }

    /// The number of each flushed database, or `nil` for FLUSHALL.
    package var databases: [Int?] {
        (0...CommandLimits.databaseCount).filter { bits >> $0 & 1 == 1 }.map {
            $0 < CommandLimits.databaseCount ? $0 : nil
        }
    }

    /// Adds the FLUSHDB of a database, or FLUSHALL if `database` is `nil`.
    mutating func insert(_ database: Int?) { bits |= 1 << (database ?? CommandLimits.databaseCount) }
}
