import KVProtocols

/// Deletes the records that reclaim tasks refer to, in bounded steps. Its position in the task queue is only an
/// optimization: a new `Reclaimer` finds the same garbage, except for `UnrecordedGarbage`.
package struct Reclaimer {
    private static let stepRecords = 500
    private static let stepBytes = 2 << 20
    private static let stepScans = 40

    /// The position in the task queue: all tasks up to this key have been processed or deleted. `nil` before the first
    /// task.
    private var lastTask: Key?
    /// The key of the task in progress, and in `reach` the key up to which its records are deleted.
    private var progress: (task: Key, reach: Key)?

    package var unrecorded = UnrecordedGarbage()

    /// When the next task may be due, in milliseconds since 1970. It is valid after `step` has returned false.
    package private(set) var nextDue: UInt64?

    package init() {}

    /// Whether the next step begins with the first task.
    package var isAtStart: Bool { lastTask == nil }

    /// Runs one step, and returns whether more work is due. If the step's writes are not committed, discard this
    /// `Reclaimer` too.
    package mutating func step(in keyspace: Keyspace) throws -> Bool {
        guard try !keyspace.isBeingRestored() else {
            // A restore may write a task before the head that refers to the task's records, and may put former garbage
            // back in use.
            self = Reclaimer()
            return false
        }
        guard unrecorded.tasks.isEmpty else {
            try keyspace.isFullDiskMode ? deleteUnrecorded(in: keyspace) : recordTasks(in: keyspace)
            return true
        }
        let hasMore = try workOnQueue(in: keyspace)
        // Deleting a flushed database schedules a task for each of its collections, which a full disk may be unable to
        // store.
        unrecorded = try UnrecordedGarbage(replacingTasksOf: keyspace)
        return hasMore
    }

    private mutating func recordTasks(in keyspace: Keyspace) throws {
        for _ in 0..<Self.stepRecords {
            guard let task = unrecorded.tasks.popLast() else { return }
            try keyspace.schedule(task)
        }
    }

    private mutating func deleteUnrecorded(in keyspace: Keyspace) throws {
        guard let task = unrecorded.tasks.last else { return }
        if case .garbage = try classify(task, in: keyspace) {
            guard try deleteRecords(of: task, at: task.key(in: keyspace.layout), in: keyspace) else { return }
        }
        unrecorded.tasks.removeLast()
    }

    private mutating func workOnQueue(in keyspace: Keyspace) throws -> Bool {
        let (records, layout) = (keyspace.records, keyspace.layout)
        if isAtStart { nextDue = nil }
        let page = try records.scan(prefix: layout.reclaimQueue, after: lastTask, limit: Self.stepScans)
        let firstFuture = ReclaimTask(.tree, id: 0, due: records.now + 1).key(in: layout)
        for key in page.keys where key < firstFuture {
            guard !isFull(records), try work(on: key, in: keyspace) else { return true }
            lastTask = key
        }
        lastTask = page.reach.flatMap { $0 < firstFuture ? $0 : nil }
        let next = page.keys.first { $0 >= firstFuture } ?? page.reach
        if lastTask == nil, let due = next.flatMap({ ReclaimTask.due(of: $0, in: layout) }) {
            nextDue = min(nextDue ?? .max, due)
        }
        // Deleting the records of a flushed database adds tasks for its collections, and those tasks may be due.
        return lastTask != nil || keyspace.earliestTaskDue.map { $0 <= records.now } == true
    }

    private func isFull(_ records: RecordSet) -> Bool {
        records.touchedRecords >= 2 * Self.stepRecords || records.readBytes >= Self.stepBytes
    }

    /// Processes the task at `key`. Returns false if the task needs another step, and true if the next task can start.
    private mutating func work(on key: Key, in keyspace: Keyspace) throws -> Bool {
        let records = keyspace.records
        // Skip a record that does not decode as a task, because it may be user data or have a later format.
        guard let stored = try records.get(key), let task = try? ReclaimTask(stored: stored.bytes) else { return true }
        switch try classify(task, in: keyspace) {
        case .obsolete: break
        case .early(let expiry):
            nextDue = min(nextDue ?? .max, expiry)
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
        let after = progress?.task == key ? progress?.reach : nil
        let page = try records.scan(prefix: task.prefix(in: keyspace.layout), after: after, limit: Self.stepRecords)
        try records.prefetch(page.keys, upTo: Self.stepBytes)
        for name in page.keys {
            records.beginCommand()
            try keyspace.delete(name)
            progress = (key, name)
            if records.readBytes >= 2 * Self.stepBytes { return false }
        }
        progress = page.reach.map { (key, $0) }
        return progress == nil
    }

    private enum TaskStatus {
        case garbage
        case obsolete
        /// The collection has not expired yet.
        case early(until: UInt64)
    }

    /// Checks whether a task's records are really garbage. A restore can bring back the head or root that refers to
    /// them, or shift the head's expiry.
    private func classify(_ task: ReclaimTask, in keyspace: Keyspace) throws -> TaskStatus {
        switch task.kind {
        case .space: return try keyspace.root().spaces.contains(task.id) ? .obsolete : .garbage
        case .scripts: return try keyspace.root().scriptGeneration == task.id ? .obsolete : .garbage
        // A pending write set deletes its parts itself, or writes this task again when it is aborted.
        case .writeSet: return task.id == keyspace.pendingWriteSet ? .obsolete : .garbage
        case .tree:
            // A task that names no head is for a tree that was abandoned before any head referred to it.
            if task.owner.isEmpty { return .garbage }
            guard let owner = try? Key(validating: task.owner), owner.hasPrefix(keyspace.layout.prefix) else {
                return .obsolete
            }
            guard let head = try keyspace.head(at: owner), head.tree == task.id else { return .garbage }
            return head.expiresAt != 0 && head.expiryTaskDue == task.due ? .early(until: head.expiresAt) : .obsolete
        }
    }
}
