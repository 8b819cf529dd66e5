/// A FIFO queue of the load generator's idle connections. Confined to one event loop.
///
/// Taking and adding cost O(1), because thousands of connections may be waiting for scheduled operations.
struct IdleConnectionQueue<Dialect: LoadDialect> {
    private var connections: [LoadConnection<Dialect>] = []
    private var head = 0

    var isEmpty: Bool { head == connections.count }

    /// Adds a connection, which must not already be in the queue.
    mutating func add(_ connection: LoadConnection<Dialect>) { connections.append(connection) }

    /// - Returns: the connection that has waited longest; `nil` if all are busy.
    mutating func take() -> LoadConnection<Dialect>? {
        guard head < connections.count else { return nil }
        let connection = connections[head]
        head += 1
        // Taken entries are dropped once they make up more than half of the array.
        if head * 2 > connections.count {
            connections.removeFirst(head)
            head = 0
        }
        return connection
    }

    /// Removes the matching connections in O(n). Used for closed connections and at the end of a phase.
    mutating func remove(where shouldRemove: (LoadConnection<Dialect>) -> Bool) {
        connections.removeFirst(head)
        head = 0
        connections.removeAll(where: shouldRemove)
    }
}
