import KVStore
import Synchronization

/// One run of a node, in a detached task that only `cancel` and `stop` can cancel.
final class NodeRun: Sendable {
    private final class Flag: Sendable {
        let isSet = Atomic(false)
    }

    private let ended = Flag()
    private let task: Task<Void, any Error>

    init(_ node: StoreNode) {
        task = Task.detached { [ended] in
            defer { ended.isSet.store(true, ordering: .relaxed) }
            try await node.run()
        }
    }

    var hasEnded: Bool { ended.isSet.load(ordering: .relaxed) }

    func cancel() { task.cancel() }

    /// Cancels the run, and waits until it has ended.
    /// - Throws: the error of the run.
    func stop() async throws {
        task.cancel()
        try await task.value
    }
}
