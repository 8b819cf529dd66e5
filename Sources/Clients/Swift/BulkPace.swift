internal import KVSystem
internal import Synchronization

extension ServerResponse {
    /// Whether the node also serves other clients, to which bulk work should yield.
    package var isFromBusyNode: Bool { header("kv-busy") == "true" }
}

/// Decides how many batches of bulk writes are in flight. Thread-safe.
final class BulkPace: Sendable {
    private static let fullConcurrency: Int = 8
    /// Other clients may use only one node, but every node replicates the batches. That node's report must therefore
    /// last until it gets its next batch.
    private static let yieldMilliseconds: UInt64 = 1_000

    private let yieldsUntil = Atomic<UInt64>(0)

    func concurrency(at now: UInt64 = Clocks.monotonicMilliseconds()) -> Int {
        now < yieldsUntil.load(ordering: .relaxed) ? 1 : Self.fullConcurrency
    }

    func record(_ response: ServerResponse, at now: UInt64 = Clocks.monotonicMilliseconds()) {
        if response.isFromBusyNode { yieldsUntil.store(now + Self.yieldMilliseconds, ordering: .relaxed) }
    }
}
