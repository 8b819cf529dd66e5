package import KVProtocols
import KVMeasure

/// The settings of a benchmark that compares backends.
package struct ComparePlan: Codable, Sendable {
    /// The percentage of reads in the mixed workload.
    package var readPercent = 90
    package var rounds = 5
    /// How long reads are timed in each round. Writes are limited by count instead of time, so that all stores keep the
    /// same content.
    package var readSeconds = 0.3

    /// The number of nodes in each backend's cluster. A single node would overstate the differences between backends,
    /// because it spends no time on replication.
    package static let nodeCount = 3

    package init() {}

    /// How long each backend's cluster is under load in each round.
    ///
    /// A node flushes every five seconds under load, and after each pause. The default is just below that interval:
    /// shorter turns would flush more often than a real cluster, and overstate the differences between backends.
    package var clusterSeconds: Double { min(15 * readSeconds, 60) }

    /// - Throws: `.invalid`, naming the option that is outside its limits.
    package func validate() throws(StorageError) {
        guard 0...100 ~= readPercent else { throw StorageError(.invalid, "--reads must be 0 to 100 percent") }
        guard 3...99 ~= rounds else {
            throw StorageError(.invalid, "--rounds must be 3 to 99; fewer cannot separate a difference from noise")
        }
        guard 0.001...60 ~= readSeconds else { throw StorageError(.invalid, "--duration must be 1ms to 60s") }
    }
}

/// The writes of a benchmark that compares backends, as batches of key indexes. The batches depend only on the data
/// set, so every backend receives the same ones.
struct CompareBatches {
    private let keyCount: Int
    private let totalBytes: Int
    /// The number of overwrites in one batch of a round: 64, or fewer to stay within about 1 MiB.
    let batchSize: Int
    /// The number of batches in one round. It is 100, but fewer if the store is small or the batches would exceed about
    /// 64 MiB.
    let batchesPerRound: Int

    init(_ data: CompareData) {
        keyCount = data.keyCount
        totalBytes = data.totalBytes
        let meanEntryBytes = totalBytes / keyCount
        batchSize = max(1, min(64, keyCount, (1 << 20) / meanEntryBytes))
        batchesPerRound = max(5, min(100, keyCount / batchSize, (64 << 20) / (batchSize * meanEntryBytes)))
    }

    /// The batches that load the store, as key indexes. Every key appears in one randomly chosen batch. Each batch is
    /// sorted, because that is how a node flushes its clients' writes.
    var initialWrites: [[Int]] {
        var batches = [[Int]](repeating: [], count: max(1, min(200, keyCount / 256), totalBytes / (8 << 20)))
        var random = BenchRandom(seed: 1)
        for index in 0..<keyCount { batches[random.below(batches.count)].append(index) }
        return batches.filter { !$0.isEmpty }
    }

    /// The batches that delete nine of every ten keys, spread over the whole store.
    var deletes: [[Int]] { initialWrites.map { $0.filter { $0 % 10 != 0 } }.filter { !$0.isEmpty } }

    static func deletedKeyCount(of count: Int) -> Int { count - (count + 9) / 10 }

    func overwrites(round: Int, _ workload: inout BenchWorkload) -> [[Int]] {
        workload.random = BenchRandom(seed: UInt64(2 * round + 1001))
        return (0..<batchesPerRound).map { _ in workload.randomIndexes(batchSize) }
    }
}
