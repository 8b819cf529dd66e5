/// Chooses the first component (the ballot counter) of a restored cluster's versions.
///
/// The original cluster keeps running after a backup, so exceeding the versions in the snapshot is not enough. The
/// counters are divided into ranges of equal size, called generations, and a restored cluster starts in a generation
/// that the original is far from reaching. The time of the restore is added to the counter, so that clusters restored
/// from the same original are also ordered relative to each other.
package enum VersionFloor {
    /// How far the original cluster's counters may advance after the backup. An election adds 1, and `kv recover` adds
    /// at most 10^12.
    private static let maximumAdvance: UInt64 = 10_000_000_000_000
    /// The size of a generation. 450 generations fit below 2^53, beyond which programs that parse versions as
    /// floating-point numbers lose precision.
    private static let generationSize = 2 * maximumAdvance
    private static let counterLimit: UInt64 = 1 << 61

    /// Returns the first counter for the restored cluster.
    /// - Parameters:
    ///   - counter: the highest counter that the original cluster is known to have used.
    ///   - now: milliseconds since 1970. The result exceeds the original's counters even if the clock is wrong.
    /// - Returns: `nil` if no generation is left.
    package static func firstCounterAbove(_ counter: UInt64, now: UInt64) -> UInt64? {
        guard counter < counterLimit - 2 * generationSize else { return nil }
        return ((counter + maximumAdvance) / generationSize + 1) * generationSize + min(now, maximumAdvance - 1)
    }
}
