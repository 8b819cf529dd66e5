import KVBackendBench
import KVClient
import KVLoad

/// The requests that `kv backend compare` sends to one cluster.
///
/// The keys and values are generated, and take only their lengths from the comparison's data. That data can come from
/// the user's snapshot, and any local user can read from the cluster's ports.
struct ClusterWorkload: Sendable {
    /// The average size of the values in flight, at most. More would be rejected by the nodes' memory limits.
    private static let bytesInFlight = 16 << 20
    /// The failures with which an overloaded cluster sheds load. They only lower its rate.
    private static let overloadFailures: Set = ["status 503", "status 504"]

    let maximumValueLength: Int
    let partitionCount: Int
    private let values: LoadRecordValues
    private let batchSize: Int
    private let seconds: Double
    private var load = LoadPlan()

    init(_ data: CompareData, _ plan: ComparePlan) {
        let lengths = data.valueLengths
        values = LoadRecordValues(lengths: lengths, seed: 1)
        maximumValueLength = lengths.reduce(0, max)
        // A run with so few keys is only a trial, which would otherwise spend most of its time on elections.
        partitionCount = data.keyCount < CompareData.minimumReliableKeyCount ? 4 : BenchKeys.partitionCount
        seconds = plan.clusterSeconds
        batchSize = max(1, min(1000, data.keyCount, Self.bytesInFlight / (data.totalBytes / data.keyCount)))
        load.mix = .reads(percent: plan.readPercent)
        load.recordCount = data.keyCount
        load.values = values
        load.connectionCount = max(ComparePlan.nodeCount, min(load.connectionCount, batchSize))
        let digitCount = load.key(0).count - load.prefix.count
        load.prefix = String(repeating: "k", count: max(1, data.meanKeyLength - digitCount))
    }

    /// Writes every key once.
    /// - Parameter progress: receives the completed fraction, from 0 to 1.
    func fill(_ store: StoreClient, progress: (Double) -> Void) async throws {
        for first in stride(from: 0, to: load.recordCount, by: batchSize) {
            try Task.checkCancellation()
            progress(Double(first) / Double(load.recordCount))
            var pending = (first..<min(first + batchSize, load.recordCount)).map { number -> BatchOperation in
                .put(load.key(number), Array(values.value(of: number) { number % $0 }))
            }
            // Writes time out while a slow backend falls behind, so repeat them for as long as some succeed.
            while !pending.isEmpty {
                do throws(StoreError) {
                    _ = try await store.batch(pending)
                    pending = []
                } catch {
                    guard error.results.contains(where: { $0.error == nil }) else { throw error }
                    pending = zip(pending, error.results).filter { $0.1.error != nil }.map(\.0)
                }
            }
        }
    }

    /// Sends the mix for one round, and returns the successful operations per second.
    mutating func runRound(on endpoints: [LoadEndpoint], isWarmUp: Bool) async throws -> Double {
        load.endpoints = endpoints
        load.seed += 1
        let (tally, elapsed) = try await LoadRun.sendMix(load, seconds: isWarmUp ? seconds / 3 : seconds)
        if let (name, count) = tally.failures.first(where: { !Self.overloadFailures.contains($0.key) }) {
            throw CommandFailure(.error, "\(counted(count, "request")) failed with: \(name)")
        }
        guard tally.missingCount == 0 else {
            throw CommandFailure(.error, "\(counted(tally.missingCount, "read")) did not find a key that was written")
        }
        // Any failed request may have been an insert.
        load.earlierInsertCount += tally.successCount(of: [.insert]) + tally.failedCount
        return Double(tally.successCount(of: LoadOperation.allCases)) / elapsed
    }
}
