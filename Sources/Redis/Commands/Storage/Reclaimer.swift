import KVProtocols

/// Deletes the garbage records that reclaim tasks refer to, in bounded steps. Its position in the task queue is only an
/// optimization: a new `Reclaimer` finds the same garbage again.
package struct Reclaimer {
    private static let recordsPerStep = 500
    private static let bytesPerStep = 2 << 20
    private static let tasksPerStep = 40

    /// The position in the task queue: all tasks up to this key have been processed or deleted. `nil` before the first
    /// task.
    private var lastTaskKey: Key?
    /// The key of the task in progress, and the key up to which that task's records have been deleted (`resumeAfter`).
    private var progress: (task: Key, resumeAfter: Key)?

    /// When the next task may be due, in milliseconds since 1970. It is valid after `step` has returned false.
    package private(set) var nextDueAt: UInt64?

    package init() {}

    /// Whether the next step begins with the first task.
    package var isAtStart: Bool { lastTaskKey == nil }

    /// Runs one step, and returns whether more work is due. If the step's writes are not committed, discard this
    /// `Reclaimer` too.
    package mutating func step(in keyspace: Keyspace) throws -> Bool {
        guard try !keyspace.isBeingRestored() else {
            // A restore may write a task before it writes the collection head that still uses the task's records. It
            // may also put former garbage back in use.
            self = Reclaimer()
            return false
        }
        return try processQueue(in: keyspace)
    }

    private mutating func processQueue(in keyspace: Keyspace) throws -> Bool {
        let (records, layout) = (keyspace.records, keyspace.layout)
        if isAtStart { nextDueAt = nil }
        let page = try records.scan(prefix: layout.reclaimTasksPrefix, after: lastTaskKey, limit: Self.tasksPerStep)
        let firstFutureKey = ReclaimTask(.tree, id: 0, dueAt: records.now + 1).key(in: layout)
        for key in page.keys where key < firstFutureKey {
            guard !hasReachedStepLimit(records), try processTask(at: key, in: keyspace) else { return true }
            lastTaskKey = key
        }
        lastTaskKey = page.resumeAfter.flatMap { $0 < firstFutureKey ? $0 : nil }
        let next = page.keys.first { $0 >= firstFutureKey } ?? page.resumeAfter
        if lastTaskKey == nil, let due = next.flatMap({ ReclaimTask.dueTime(of: $0, in: layout) }) {
            nextDueAt = min(nextDueAt ?? .max, due)
        }
        // Deleting the records of a flushed database adds tasks for its collections, and those tasks may be due.
        return lastTaskKey != nil || keyspace.earliestTaskDueAt.map { $0 <= records.now } == true
    }

    private func hasReachedStepLimit(_ records: RecordSet) -> Bool {
        records.touchedRecords >= 2 * Self.recordsPerStep || records.readBytes >= Self.bytesPerStep
    }

    /// Processes the task at `key`. Returns false if the task needs another step, and true if the next task can start.
    private mutating func processTask(at key: Key, in keyspace: Keyspace) throws -> Bool {
        let records = keyspace.records
        // Skip a record that does not decode as a task, because it may be user data or have a later format.
        guard let stored = try records.get(key), let task = try? ReclaimTask(encoded: stored.bytes) else { return true }
        switch try classify(task, in: keyspace) {
        case .obsolete: break
        case .notDue(let expiry):
            nextDueAt = min(nextDueAt ?? .max, expiry)
            return true
        case .garbage:
            guard try deleteRecords(of: task, at: key, in: keyspace) else { return false }
        }
        try records.put(key, nil)
        return true
    }

    /// Deletes the next batch of a task's records. Returns true if no records remain.
    private mutating func deleteRecords(of task: ReclaimTask, at key: Key, in keyspace: Keyspace) throws -> Bool {
        let records = keyspace.records
        let after = progress?.task == key ? progress?.resumeAfter : nil
        let page = try records.scan(prefix: task.prefix(in: keyspace.layout), after: after, limit: Self.recordsPerStep)
        try records.prefetch(page.keys, upTo: Self.bytesPerStep)
        for recordKey in page.keys {
            records.beginCommand()
            try keyspace.delete(recordKey)
            progress = (key, recordKey)
            if records.readBytes >= 2 * Self.bytesPerStep { return false }
        }
        progress = page.resumeAfter.map { (key, $0) }
        return progress == nil
    }

    private enum TaskStatus {
        case garbage
        /// The task must not delete any records, and is removed.
        case obsolete
        /// The collection has not expired yet.
        case notDue(until: UInt64)
    }

    /// Checks whether a task's records are really garbage. A restore can bring back the collection head or the
    /// database's root record that refers to them, or change the collection's expiry.
    private func classify(_ task: ReclaimTask, in keyspace: Keyspace) throws -> TaskStatus {
        switch task.kind {
        case .databaseSpace: return try keyspace.root().spaceIDs.contains(task.id) ? .obsolete : .garbage
        case .scripts: return try keyspace.root().scriptGeneration == task.id ? .obsolete : .garbage
        // A pending write set deletes its parts itself, or writes this task again when it is aborted.
        case .writeSet: return task.id == keyspace.pendingWriteSetID ? .obsolete : .garbage
        case .tree:
            // A task that names no head is for a tree that was abandoned before any head referred to it.
            if task.headKey.isEmpty { return .garbage }
            guard let headKey = try? Key(validating: task.headKey), headKey.hasPrefix(keyspace.layout.prefix) else {
                return .obsolete
            }
            guard let head = try keyspace.head(at: headKey), head.treeID == task.id else { return .garbage }
            return head.expiresAt != 0 && head.expiryTaskDueAt == task.dueAt
                ? .notDue(until: head.expiresAt) : .obsolete
        }
    }
}
