#if SQLite
import KVProtocols
import Synchronization

/// Estimates whether a store in the `.keyTree` format has enough long rows to benefit from a migration to `.rowids`.
final class SQLiteMigrationAdvice: Sendable {
    /// The query that samples the first rows, and returns the percentage of the sampled bytes that is in rows that
    /// overflow their page. Keys are hashed into partitions, so the first rows are a fair sample. `length` does not
    /// load a value.
    static let overflowQuery = """
        SELECT 100 * total(CASE WHEN bytes > 1000 THEN max(bytes, 4096) END) / total(bytes) FROM (
            SELECT 20 + length(key) + ifnull(length(value), 0) AS bytes FROM records LIMIT 4096)
        """
    private static let minimumOverflowPercent: UInt64 = 25

    /// The size of the store when it was last sampled, and whether that sample showed a gain from migrating.
    private let lastSample = Mutex<(bytes: UInt64, gains: Bool)>((0, false))

    /// Whether the store would benefit from a migration.
    /// - Parameters:
    ///   - bytes: the size of the store. The store is sampled again when its size has changed by an eighth.
    ///   - overflowPercent: runs `overflowQuery`. It returns `nil` on failure, in which case the previous result is
    ///     kept.
    func gainsFromMigration(bytes: UInt64, overflowPercent: () -> UInt64?) -> Bool {
        lastSample.withLock { latest in
            if max(bytes, latest.bytes) - min(bytes, latest.bytes) > latest.bytes / 8 {
                latest = (
                    bytes, overflowPercent().map { $0 >= SQLiteMigrationAdvice.minimumOverflowPercent } ?? latest.gains
                )
            }
            return latest.gains
        }
    }
}
#endif
