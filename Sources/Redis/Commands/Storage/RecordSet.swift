import KVProtocols

/// The leader's replica of the partition. The replica may be stale, so a record read from it is not trusted until a
/// transaction has compared the record's version. The source's errors pass through the command interpreter unchanged.
package protocol RecordSource: AnyObject {
    /// Reads the records of the first few `keys`: at least one, and all of them unless the records are large.
    /// Tombstones and expired records may be included.
    func read(_ keys: [Key]) throws -> [Record?]
    /// Returns up to `limit` live keys that have the prefix and follow `after`, in ascending order. In the result,
    /// `resumeAfter` is the last key examined, after which the next scan continues, or `nil` at the end. A page may be
    /// empty although more keys follow.
    func scan(prefix: Bytes, after: Key?, limit: Int) throws -> (keys: [Key], resumeAfter: Key?)
    /// Called periodically while a group commit runs. Throwing interrupts the group commit.
    /// - Parameter totalWork: the units of work that `RequestBudget` has charged to the group commit, including the
    ///   work that is about to be done.
    func checkMayContinue(totalWork: Int) throws
}

extension RecordSource {
    package func checkMayContinue(totalWork: Int) {}
}

/// The records that a group commit has read and written. A group commit runs several requests and commits them
/// together. Reads see earlier writes, and the time does not advance.
///
/// To *compare* a record is to make the group commit's transaction conditional on the version that was read.
package final class RecordSet {
    package struct Value: Hashable, Sendable {
        package var bytes: Bytes
        /// The expiry time in milliseconds since 1970; 0 means never.
        package var expiresAt: UInt64

        package init(_ bytes: Bytes, expiresAt: UInt64 = 0) {
            self.bytes = bytes
            self.expiresAt = expiresAt
        }

        package func isLive(at wallMilliseconds: UInt64) -> Bool { expiresAt == 0 || expiresAt > wallMilliseconds }
    }

    /// A record on which the replies and writes depend, as it was read.
    package struct Comparison: Hashable, Sendable {
        package let key: Key
        /// The version that was read; `nil` for an absent record.
        package let version: Version?
        let expiresAt: UInt64

        package func isLive(at wallMilliseconds: UInt64) -> Bool {
            version != nil && (expiresAt == 0 || expiresAt > wallMilliseconds)
        }
    }

    /// The state of one record in this group commit.
    private struct CachedRecord {
        var value: Value?
        /// The version of the live record that was read.
        var version: Version?
        var expiresAt: UInt64 = 0
        /// Whether the source returned a record that has expired but is still stored.
        var hasExpired: Bool = false
        var isCompared = false
        var isWritten = false
    }

    private struct Usage {
        var comparedRecords = 0
        var readBytes = 0
        var writtenRecords = 0
        var writtenBytes = 0
        /// The number of writes that were not deletes. A rollback does not lower it.
        var storedValues = 0
    }

    /// The group commit's time, in milliseconds since 1970.
    package let now: UInt64
    package var limits: CommandLimits
    package let budget: RequestBudget
    /// Returns true for records that the source guarantees to be current, which are therefore not compared.
    package var isComparisonExempt: ((Key) -> Bool)?
    private let source: any RecordSource
    private var scanner: BudgetedScanner = BudgetedScanner()
    private var cacheIndices: [Key: Int] = [:]
    /// The key of each element of `cache`. They are in order of first use, so that seeded runs are reproducible.
    private var keys: [Key] = []
    private var cache: [CachedRecord] = []
    private var undoLog: [(index: Int, value: Value?, wasWritten: Bool)] = []
    /// The position in `undoLog` at which the current command started.
    private var commandSavepoint = 0
    /// The memory that the undo log has gained since the request started or the log was last compacted.
    private var undoLogGrowthBytes = 0
    private var usage = Usage()
    private var usageAtRequestStart = Usage()
    /// The indices in `cache` of the records that were written without being read, and so have no version.
    private var unreadIndices: Set<Int> = []

    package init(source: any RecordSource, now: UInt64, limits: CommandLimits) {
        self.source = source
        self.now = now
        self.limits = limits
        budget = RequestBudget(source: source, limits: limits)
    }

    // MARK: Reading

    /// Reads a record, and adds it to the transaction's comparisons.
    package func get(_ key: Key) throws -> Value? {
        let index = try loadIntoCache(key)
        try addComparison(index)
        return cache[index].value
    }

    /// Reads a record that another record validates, such as a page whose stamp is in its parent. If `isExpected`
    /// accepts the value, the record is not compared. Otherwise it is compared, and the result is `nil`.
    package func get(_ key: Key, isExpected: (Bytes) -> Bool) throws -> Bytes? {
        let index = try loadIntoCache(key)
        if let bytes = cache[index].value?.bytes, isExpected(bytes) { return bytes }
        try addComparison(index)
        return nil
    }

    /// Reads a record that no reply depends on, without comparing it.
    func peek(_ key: Key) throws -> Value? { cache[try loadIntoCache(key)].value }

    /// The version of the record before this group commit; `nil` if it was absent.
    package func version(of key: Key) throws -> Version? {
        let index = try loadIntoCache(key)
        try addComparison(index)
        return cache[index].version
    }

    /// Loads records from the source in batches, which is faster than one request per record.
    /// - Parameter bytes: loading stops after this many bytes.
    package func prefetch(_ requestedKeys: [Key], upTo bytes: Int = .max) throws {
        try budget.spend(requestedKeys.count * Work.lookup)
        var missing = requestedKeys.filter { cacheIndices[$0] == nil }[...]
        let before = usage.readBytes
        while !missing.isEmpty, usage.readBytes - before < bytes {
            let found = try read(Array(missing.prefix(256)))
            for (key, record) in zip(missing, found) where cacheIndices[key] == nil { try addToCache(key, record) }
            missing = missing.dropFirst(max(found.count, 1))
        }
    }

    /// Whether this group commit has written or deleted the record.
    package func isWritten(_ key: Key) -> Bool { cacheIndices[key].map { cache[$0].isWritten } ?? false }

    /// The value that this group commit has written for the key; `nil` if there is none or the record was deleted.
    package func writtenValue(of key: Key) -> Value? {
        cacheIndices[key].flatMap { cache[$0].isWritten ? cache[$0].value : nil }
    }

    /// Adds a record to the comparisons if it has expired but is still stored, so that the store reports the expiry
    /// before the record is overwritten. Use this only for a key that is about to be written, so that the limit on
    /// writes also bounds these comparisons.
    func compareIfExpired(_ key: Key) throws {
        let index: Int = try loadIntoCache(key)
        guard cache[index].hasExpired, !cache[index].isCompared, !cache[index].isWritten,
            isComparisonExempt?(key) != true
        else {
            return
        }
        cache[index].isCompared = true
        usage.comparedRecords += 1
        usageAtRequestStart.comparedRecords += 1
    }

    /// Like `RecordSource.scan`, with this group commit's writes applied. Those writes may make the page exceed
    /// `limit`.
    package func scan(prefix: Bytes, after: Key?, limit: Int) throws -> (keys: [Key], resumeAfter: Key?) {
        let page = try scanner.page(prefix: prefix, after: after, limit: limit, from: source, budget: budget)
        guard usage.writtenRecords > 0 else { return page }
        try budget.spend(keys.count * Work.step)
        var found = page.keys.filter { key in cacheIndices[key].map { !cache[$0].isWritten } ?? true }
        for (key, cached) in zip(keys, cache) where cached.isWritten && cached.value != nil && key.hasPrefix(prefix) {
            if after.map({ $0 < key }) ?? true, page.resumeAfter.map({ key <= $0 }) ?? true { found.append(key) }
        }
        return (
            try budget.withTemporaryMemory { try budget.sorted(found, length: \.bytes.count, by: <) }, page.resumeAfter
        )
    }

    private func read(_ keys: [Key]) throws -> [Record?] {
        try budget.spend(keys.count * Work.read)
        return try source.read(keys)
    }

    /// Returns the record's index in `cache`, and reads the record from the source if necessary.
    private func loadIntoCache(_ key: Key) throws -> Int {
        try budget.spend(Work.lookup)
        guard let index = cacheIndices[key] else { return try addToCache(key, try read([key]).first ?? nil) }
        if !cache[index].isWritten, !unreadIndices.isEmpty, unreadIndices.contains(index) {
            cache[index] = try makeCachedRecord(for: try read([key]).first ?? nil)
            unreadIndices.remove(index)
        }
        return index
    }

    private func makeCachedRecord(for record: Record?) throws -> CachedRecord {
        guard let record, let bytes = record.value, record.expiresAt == 0 || record.expiresAt > now else {
            return CachedRecord(hasExpired: record?.value != nil)
        }
        usage.readBytes += bytes.count
        guard usage.readBytes - usageAtRequestStart.readBytes <= limits.maximumReadBytes else {
            throw CommandAbort.overLimit("reads more than \(limits.maximumReadBytes) bytes")
        }
        try budget.spend(Work.copying(bytes.count))
        try budget.chargeRequestMemory(bytes.count)
        return CachedRecord(
            value: Value(bytes, expiresAt: record.expiresAt), version: record.version, expiresAt: record.expiresAt)
    }

    @discardableResult
    private func addToCache(_ key: Key, _ record: Record?) throws -> Int {
        try budget.chargeRequestMemory(Footprint.record)
        cache.append(try makeCachedRecord(for: record))
        keys.append(key)
        cacheIndices[key] = cache.count - 1
        return cache.count - 1
    }

    private func addComparison(_ index: Int) throws {
        guard !cache[index].isCompared, !cache[index].isWritten, isComparisonExempt?(keys[index]) != true else {
            return
        }
        guard usage.comparedRecords - usageAtRequestStart.comparedRecords < limits.maximumReadKeys else {
            throw CommandAbort.overLimit("reads more than \(limits.maximumReadKeys) keys")
        }
        cache[index].isCompared = true
        usage.comparedRecords += 1
    }

    // MARK: Writing

    /// Writes a record, or deletes it with `nil`. The record is compared only if it was read first.
    package func put(_ key: Key, _ value: Value?) throws {
        // A restore writes records over HTTP, so each record, including its header, must be within the value limit.
        if let length = value?.bytes.count, length > max(limits.valueBytes, 64 << 10) {
            throw CommandAbort.tooLarge(
                "the value needs \(length) bytes with its header; the limit is \(limits.valueBytes) (limits.max_redis_value_bytes)"
            )
        }
        try budget.spend(Work.edit + Work.copying(value?.bytes.count ?? 0))
        let index: Int
        if let existing = cacheIndices[key] {
            index = existing
        } else {
            index = try addToCache(key, nil)
            unreadIndices.insert(index)
        }
        try evictLongValue(at: index)
        let bytesBefore = usage.writtenBytes
        if value != nil { usage.storedValues += 1 }
        undoLog.append((index, cache[index].value, cache[index].isWritten))
        set(index, value, isWritten: true)
        guard usage.writtenRecords - usageAtRequestStart.writtenRecords <= limits.maximumWrittenRecords else {
            throw CommandAbort.overWriteLimit("\(limits.maximumWrittenRecords) records")
        }
        guard usage.writtenBytes - usageAtRequestStart.writtenBytes <= limits.maximumWrittenBytes else {
            throw CommandAbort.overWriteLimit("\(limits.maximumWrittenBytes) bytes")
        }
        try budget.chargeRequestMemory(usage.writtenBytes - bytesBefore)
        undoLogGrowthBytes += Footprint.array + (undoLog[undoLog.count - 1].value?.bytes.count ?? 0)
        if undoLogGrowthBytes > min(limits.maximumReadBytes, limits.maximumWrittenBytes, CommandLimits.transactionBytes)
        {
            try compactUndo()
        }
    }

    /// Evicts a long value that was neither compared nor written, so that overwriting it does not keep the old and the
    /// new value in memory. The old value can be read again after a rollback.
    private func evictLongValue(at index: Int) throws {
        let cached: CachedRecord = cache[index]
        guard !cached.isWritten, !cached.isCompared, let length = cached.value?.bytes.count, length > 16 << 10 else {
            return
        }
        cache[index] = CachedRecord()
        unreadIndices.insert(index)
        try budget.chargeRequestMemory(-length)
    }

    private func set(_ index: Int, _ value: Value?, isWritten: Bool) {
        if cache[index].isWritten {
            usage.writtenRecords -= 1
            usage.writtenBytes -= cache[index].value?.bytes.count ?? 0
        }
        if isWritten {
            usage.writtenRecords += 1
            usage.writtenBytes += value?.bytes.count ?? 0
        }
        cache[index].value = value
        cache[index].isWritten = isWritten
    }

    // MARK: Limits and rollback

    /// Starts a command, transaction or script: the limits apply from here, and earlier writes become final.
    package func beginNextRequest() {
        undoLog.removeAll(keepingCapacity: true)
        (usageAtRequestStart, undoLogGrowthBytes, commandSavepoint) = (usage, 0, 0)
        budget.beginRequest()
    }

    /// Starts a single command. Its savepoint replaces that of the previous command.
    package func beginCommand() {
        commandSavepoint = undoLog.count
        budget.beginCommand()
    }

    /// Discards the writes since `beginCommand`. The comparisons remain, because the reply depends on the reads.
    package func rollBackCommand() { rollBack(to: commandSavepoint) }

    /// Discards the writes since `beginNextRequest`.
    package func rollBackRequest() { rollBack(to: 0) }

    /// Whether anything was written since `beginNextRequest`.
    package var hasRequestWritten: Bool { !undoLog.isEmpty }

    /// Whether the writes since `beginNextRequest` include anything but deletes and the values that `isExempt` accepts.
    package func hasRequestStoredValues(except isExempt: (Key, Bytes) -> Bool) -> Bool {
        undoLog.contains { write in cache[write.index].value.map { !isExempt(keys[write.index], $0.bytes) } ?? false }
    }

    /// The number of values stored since `beginNextRequest`, including values that were rolled back.
    var requestStoredValueCount: Int { usage.storedValues - usageAtRequestStart.storedValues }

    /// How many more records may be written before the next `beginNextRequest`.
    var remainingWrites: Int {
        limits.maximumWrittenRecords - (usage.writtenRecords - usageAtRequestStart.writtenRecords)
    }

    private func rollBack(to position: Int) {
        while undoLog.count > position, let last = undoLog.popLast() {
            set(last.index, last.value, isWritten: last.wasWritten)
        }
        commandSavepoint = min(commandSavepoint, position)
    }

    /// Keeps only the oldest undo entry of each record, separately before and after the command's savepoint. A loop
    /// that rewrites one record would otherwise keep every intermediate value.
    private func compactUndo() throws {
        try budget.spend(undoLog.count * Work.step)
        var seen: Set<Int> = []
        let earlier = undoLog[..<commandSavepoint].filter { seen.insert($0.index).inserted }
        seen = []
        undoLog = earlier + undoLog[commandSavepoint...].filter { seen.insert($0.index).inserted }
        (commandSavepoint, undoLogGrowthBytes) = (earlier.count, 0)
    }

    // MARK: Results

    /// An upper bound on the number of records that the transaction compares or writes.
    package var touchedRecords: Int { usage.comparedRecords + usage.writtenRecords }
    package var writtenRecords: Int { usage.writtenRecords }
    package var writtenBytes: Int { usage.writtenBytes }
    package var readBytes: Int { usage.readBytes }

    package var comparisons: [Comparison] {
        zip(keys, cache).compactMap {
            $1.isCompared ? Comparison(key: $0, version: $1.version, expiresAt: $1.expiresAt) : nil
        }
    }

    /// The final value of each written record; `nil` for a delete.
    package var writes: [(key: Key, value: Value?)] {
        zip(keys, cache).compactMap { $1.isWritten ? ($0, $1.value) : nil }
    }
}
