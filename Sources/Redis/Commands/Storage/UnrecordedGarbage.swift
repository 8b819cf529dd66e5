import KVProtocols

/// The page trees of collections that were deleted on a full disk, which has no space for their reclaim tasks. The list
/// exists only in the leader's memory until the `Reclaimer` can write the tasks.
package struct UnrecordedGarbage {
    private static let keysPerScan = 1_000
    /// The limit on scans, which keeps a request within its budget, however many tombstones or trees there are.
    private static let maximumScans = 1_000

    var tasks: [ReclaimTask] = []

    package init() {}

    /// Deletes trees directly, instead of through the reclaim tasks that the current request has written for them. It
    /// removes those tasks, deletes as many of the trees' pages as the request's write limit allows, and remembers the
    /// trees that have pages left.
    package init(replacingTasksOf keyspace: Keyspace) throws {
        let (records, layout) = (keyspace.records, keyspace.layout)
        var remainingScans = Self.maximumScans
        for task in keyspace.takeNewTreeTasks() {
            // The command that wrote the task may have been rolled back.
            let key = task.key(in: layout)
            guard records.isWritten(key), try records.get(key) != nil else { continue }
            try records.put(key, nil)
            if try !Self.deleteRecords(under: task.prefix(in: layout), in: records, remainingScans: &remainingScans) {
                tasks.append(task)
            }
        }
    }

    package mutating func add(_ other: UnrecordedGarbage) { tasks += other.tasks }

    /// Deletes records under the prefix, within the limits on scans and writes. Returns true if no records remain.
    private static func deleteRecords(under prefix: Bytes, in records: RecordSet, remainingScans: inout Int) throws
        -> Bool
    {
        var after: Key?
        while remainingScans > 0, records.remainingWrites > 0 {
            remainingScans -= 1
            let scanResult = try records.scan(prefix: prefix, after: after, limit: keysPerScan)
            for key in scanResult.keys {
                guard records.remainingWrites > 0 else { return false }
                try records.put(key, nil)
            }
            guard let lastKey = scanResult.resumeAfter else { return true }
            after = lastKey
        }
        return false
    }
}
