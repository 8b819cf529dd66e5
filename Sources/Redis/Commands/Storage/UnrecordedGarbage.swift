import KVProtocols

/// The trees of collections that were deleted on a full disk, which has no space for their reclaim tasks. Only the
/// leader's memory has them until the `Reclaimer` can write the tasks.
package struct UnrecordedGarbage {
    private static let pageSize = 1_000
    /// Keeps a request within its budget, however many tombstones or trees there are.
    private static let maximumScans = 1_000

    var tasks: [ReclaimTask] = []

    package init() {}

    /// Removes the reclaim tasks that the current request has written for trees. It deletes as many of their pages as
    /// the request may still write, and remembers the trees that have more.
    package init(replacingTasksOf keyspace: Keyspace) throws {
        let (records, layout) = (keyspace.records, keyspace.layout)
        var remainingScans = Self.maximumScans
        for task in keyspace.takeNewTreeTasks() {
            // The command that wrote the task may have been rolled back.
            let key = task.key(in: layout)
            guard records.isWritten(key), try records.get(key) != nil else { continue }
            try records.put(key, nil)
            if try !Self.deleteRecords(under: task.prefix(in: layout), in: records, scans: &remainingScans) {
                tasks.append(task)
            }
        }
    }

    package mutating func add(_ other: UnrecordedGarbage) { tasks += other.tasks }

    /// Returns whether none remains.
    private static func deleteRecords(under prefix: Bytes, in records: RecordSet, scans: inout Int) throws -> Bool {
        var after: Key?
        while scans > 0, records.remainingWrites > 0 {
            scans -= 1
            let page = try records.scan(prefix: prefix, after: after, limit: pageSize)
            for key in page.keys {
                guard records.remainingWrites > 0 else { return false }
                try records.put(key, nil)
            }
            guard let reach = page.reach else { return true }
            after = reach
        }
        return false
    }
}
