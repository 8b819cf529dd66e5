import KVProtocols
import KVStorage
import NIOCore

/// Work that waits for prefetches on the reader threads. Within a partition, items resume in order of arrival.
struct PrefetchQueue<Item> {
    private var queues: [PartitionID: CircularBuffer<(item: Item, fetches: [Fetch])>] = [:]
    private(set) var count = 0

    var isEmpty: Bool { count == 0 }
    /// All items, with partitions in ascending order.
    var items: [Item] { queues.sorted { $0.key < $1.key }.flatMap { $0.value.map(\.item) } }

    func hasItems(in partition: PartitionID) -> Bool { !isEmpty && queues.keys.contains(partition) }

    mutating func append(_ item: Item, in partition: PartitionID, after fetches: [Fetch]) {
        queues[partition, default: CircularBuffer(initialCapacity: 4)].append((item, fetches))
        count += 1
    }

    /// Removes and returns the items that are ready. O(partitions with items + items returned).
    mutating func takeReady() -> [Item] {
        guard !isEmpty else { return [] }
        var ready: [Item] = []
        // Sorted, so that simulations are repeatable.
        for partition in queues.compactMap({ Self.isReady($0.value) ? $0.key : nil }).sorted() {
            guard var queue = queues.removeValue(forKey: partition) else { continue }
            while Self.isReady(queue) { ready.append(queue.removeFirst().item) }
            if !queue.isEmpty { queues[partition] = queue }
        }
        count -= ready.count
        return ready
    }

    mutating func removeAll(where isRemoved: (Item) -> Bool) {
        queues = queues.mapValues { $0.filter { !isRemoved($0.item) } }.filter { !$0.value.isEmpty }
        count = queues.values.reduce(0) { $0 + $1.count }
    }

    /// Whether the first item's reads have finished. Reads finish roughly in order, so the last read is checked first.
    private static func isReady(_ queue: CircularBuffer<(item: Item, fetches: [Fetch])>) -> Bool {
        queue.first?.fetches.reversed().allSatisfy(\.isDone) ?? false
    }
}
