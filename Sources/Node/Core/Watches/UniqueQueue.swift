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

    /// Removes and returns those of the first `count` IDs that satisfy `isTaken`.
    mutating func take(amongFirst count: Int, where isTaken: (Int) -> Bool) -> [Int] {
        let taken: [Int] = order.prefix(count).filter(isTaken)
        guard !taken.isEmpty else { return [] }
        members.subtract(taken)
        let kept: [Int] = order.prefix(count).filter(members.contains)
        order.replaceSubrange(0..<kept.count + taken.count, with: kept)
        return taken
    }
}
