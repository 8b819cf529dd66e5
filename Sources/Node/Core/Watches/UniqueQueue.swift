import DequeModule

/// A FIFO queue of IDs that holds each ID at most once.
struct UniqueQueue {
    private var order: Deque<Int> = []
    private var members: Set<Int> = []

    var isEmpty: Bool { order.isEmpty }

    mutating func append(_ id: Int) {
        if members.insert(id).inserted { order.append(id) }
    }

    mutating func popFirst() -> Int? {
        guard let id = order.popFirst() else { return nil }
        members.remove(id)
        return id
    }
}
