import KVProtocols
import KVReplication
import Synchronization

/// Changes from one response of a leader. Watchers of the same keys share a batch, so its memory is counted once.
final class ChangeBatch: Sendable {
    /// The total size of the batches that a node's watchers still hold.
    final class MemoryUsage: Sendable {
        fileprivate let used = Atomic(0)

        var bytes: Int { used.load(ordering: .relaxed) }
    }

    let changes: [ChosenChange]
    let bytes: Int
    private let memory: MemoryUsage

    init(_ changes: [ChosenChange], in memory: MemoryUsage) {
        self.changes = changes
        self.memory = memory
        bytes = changes.reduce(0) { $0 + Self.bytes(of: $1) }
        memory.used.add(bytes, ordering: .relaxed)
    }

    deinit { memory.used.subtract(bytes, ordering: .relaxed) }

    /// The estimated size of a change in memory.
    static func bytes(of change: ChosenChange) -> Int {
        change.key.bytes.count + (change.record.value?.count ?? 0) + 256
    }

    /// A batch with the changes that satisfy `isIncluded`; `nil` if there are none.
    func filter(_ isIncluded: (ChosenChange) -> Bool) -> ChangeBatch? {
        let kept: [ChosenChange] = changes.filter(isIncluded)
        return kept.isEmpty ? nil : kept.count == changes.count ? self : ChangeBatch(kept, in: memory)
    }
}
