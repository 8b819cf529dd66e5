import KVProtocols
import KVRedisCommands

/// The writes of a committed `WriteSet` that cannot be applied yet because a disk is full, indexed by key. Commands
/// read them from memory through a `PendingView`, so reads continue, and deletes can free space.
final class PendingWrites {
    struct Write {
        let key: Key
        let value: RecordSet.Value?
        let step: Int
        let index: Int
    }

    let id: UInt64
    /// The writes, sorted by key. The current `WriteSetMarker` determines which of them are still pending.
    private let writes: [Write]
    private let steps: Set<Int>

    init(_ marker: WriteSetMarker, _ writeSet: WriteSet?) {
        id = marker.id
        steps = Set(marker.remainingSteps)
        let unsorted: [Write] = marker.remainingSteps.flatMap { step in
            (writeSet?.writes(of: step) ?? []).enumerated().map {
                Write(key: $1.key, value: $1.value, step: step, index: $0)
            }
        }
        writes = unsorted.sorted { $0.key < $1.key }
    }

    /// Whether these are the writes of the marker's write set, and include every step that remains to be applied.
    func coversRemainingSteps(_ marker: WriteSetMarker) -> Bool {
        marker.id == id && marker.steps.isEmpty == steps.isEmpty && marker.remainingSteps.allSatisfy(steps.contains)
    }

    func write(of key: Key) -> Write? { writes { $0 >= key }.first.flatMap { $0.key == key ? $0 : nil } }

    /// The writes that start at the first key for which `isReached` returns true. This is a binary search, so
    /// `isReached` must also return true for all later keys.
    func writes(from isReached: (Key) -> Bool) -> ArraySlice<Write> {
        var range: Range<Int> = writes.indices
        while !range.isEmpty {
            let middle: Int = range.lowerBound + range.count / 2
            range = isReached(writes[middle].key) ? range.lowerBound..<middle : middle + 1..<range.upperBound
        }
        return writes[range.lowerBound...]
    }
}
