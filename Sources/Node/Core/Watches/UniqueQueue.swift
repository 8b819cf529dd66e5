/// A FIFO queue of IDs that holds each ID at most once.
struct UniqueQueue {
    private var order: ArraySlice<Int> = []
    private var members: Set<Int> = []

    var isEmpty: Bool { order.isEmpty }

    mutating func append(_ id: Int) {
        if members.insert(id).inserted { order.append(id) }
    }

    mutating func popFirst() -> Int? {
        guard let id = order.popFirst() else { return nil }
        members.remove(id)
        // Compact the slice, because it retains the storage of its removed elements.
        if order.startIndex > max(order.count, 1_024) { order = ArraySlice(Array(order)) }
        return id
    }
}
