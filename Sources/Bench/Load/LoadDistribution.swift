import FoundationEssentials
import Glibc
import KVMeasure

/// The distribution from which the load generator draws the records that it requests.
package enum LoadDistribution: String, CaseIterable, Sendable {
    case uniform
    /// A few records, scattered over the key space, are much more popular than the rest.
    case zipfian
    /// Like `zipfian`, but the newest records are the most popular.
    case latest
    /// The records in order, wrapping around after the last.
    case sequential
}

/// Draws ranks from a zipfian distribution: rank k has a probability proportional to 1 / (k + 1)^0.99, as in YCSB.
///
/// The algorithm and the names `theta` and `eta` are from Gray et al., "Quickly Generating Billion-Record Synthetic
/// Databases", SIGMOD 1994.
struct ZipfRankGenerator: Sendable {
    private static let theta = 0.99
    private let count: Double
    private let totalWeight: Double
    private let eta: Double

    /// Prepares to draw from `count` ranks. This takes O(count) time: about a second for 30 million.
    init(count: Int) {
        let theta = ZipfRankGenerator.theta
        var totalWeight = 0.0
        for rank in 1...max(count, 2) { totalWeight += pow(Double(rank), -theta) }
        self.count = Double(max(count, 2))
        self.totalWeight = totalWeight
        eta = (1 - pow(2 / self.count, 1 - theta)) / (1 - (1 + pow(0.5, theta)) / totalWeight)
    }

    /// Converts a uniform random number in `0..<1` to a rank. Rank 0 is the most likely.
    func rank(_ uniform: Double) -> Int {
        let scaled = uniform * totalWeight
        if scaled < 1 { return 0 }
        if scaled < 1 + pow(0.5, ZipfRankGenerator.theta) { return 1 }
        return min(Int(count) - 1, Int(count * pow(eta * uniform - eta + 1, 1 / (1 - ZipfRankGenerator.theta))))
    }
}

/// Chooses the number of the record that each operation accesses. The same seed gives the same choices.
struct RecordChooser: Sendable {
    private let distribution: LoadDistribution
    private let recordCount: Int
    private let rankGenerator: ZipfRankGenerator?
    private var position: Int
    private(set) var random: BenchRandom

    /// - Parameters:
    ///   - recordCount: the number of existing records, which are numbered from 0. At least 1.
    ///   - rankGenerator: a zipfian generator for that many records; `nil` if the distribution needs none.
    ///   - first: the record at which the sequential distribution starts.
    init(
        _ distribution: LoadDistribution, recordCount: Int, rankGenerator: ZipfRankGenerator?, seed: UInt64, first: Int
    ) {
        self.distribution = distribution
        self.recordCount = recordCount
        self.rankGenerator = rankGenerator
        position = first % recordCount
        random = BenchRandom(seed: seed)
    }

    static func makeRankGenerator(_ distribution: LoadDistribution, recordCount: Int) -> ZipfRankGenerator? {
        distribution == .zipfian || distribution == .latest ? ZipfRankGenerator(count: recordCount) : nil
    }

    mutating func randomBelow(_ bound: Int) -> Int { random.below(bound) }

    /// Chooses the next record.
    /// - Parameter inserted: the numbers of the records that were inserted during the run, oldest first.
    mutating func next(inserted: [Int]) -> Int {
        switch distribution {
        case .uniform: return random.below(recordCount)
        case .sequential:
            defer { position = position + 1 == recordCount ? 0 : position + 1 }
            return position
        case .zipfian:
            let rank = min(rankGenerator?.rank(randomFraction()) ?? 0, recordCount - 1)
            return Int(RecordChooser.scatter(UInt64(rank)) % UInt64(recordCount))
        case .latest:
            let age = min(rankGenerator?.rank(randomFraction()) ?? 0, recordCount - 1)
            return age < inserted.count ? inserted[inserted.count - 1 - age] : recordCount - 1 - (age - inserted.count)
        }
    }

    /// Chooses the next record among those that a server holds.
    /// - Parameter isHeld: returns whether the server holds a record. It must be true for at least one of the records
    ///   that existed before the run.
    mutating func next(inserted: [Int], where isHeld: (Int) -> Bool) -> Int {
        var number = next(inserted: inserted)
        var draws = 1
        while !isHeld(number) {
            // After too many draws, fall back to a linear search, because a server may hold only records that are never
            // drawn.
            number = draws < RecordChooser.maximumDraws ? next(inserted: inserted) : (number + 1) % recordCount
            draws += 1
        }
        return number
    }

    private static let maximumDraws = 1_000

    private mutating func randomFraction() -> Double { Double(random.next() >> 11) / Double(1 << 53) }

    /// Hashes the number's bytes with FNV-1a, to scatter popular records over the key space.
    private static func scatter(_ number: UInt64) -> UInt64 {
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        for shift in stride(from: UInt64(0), to: 64, by: 8) {
            hash = (hash ^ number >> shift & 0xFF) &* 0x100_0000_01b3
        }
        return hash
    }
}
