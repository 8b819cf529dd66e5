import KVProtocols

/// Reads and writes Redis keys and their entries through the `RecordSet` of one group commit: several requests that are
/// committed together. Database numbers must be below `CommandLimits.databaseCount`.
///
/// Each numbered database is stored in a *space*, a key range that the `Root` record assigns to it. A collection is
/// stored as a *head* under its key and, if it is large, as a *tree* of pages. docs/maintainers/redis-internals.md
/// specifies the format.
package final class Keyspace {
    package let records: RecordSet
    package let layout: KeyLayout
    /// The random generator for IDs, stamps and random replies.
    package var random: SplitMix64
    /// The random stamp of the pages that this group commit writes. A page's parent stores the stamp too, and a page is
    /// valid only if the two stamps match.
    package let stamp: UInt64
    /// Whether this group commit runs on a full disk, which accepts only deletes and `ReclaimNote`s.
    package var isFullDiskMode = false
    /// Whether a write that replaces a plain string or creates a key may be committed without checking the old record's
    /// version. This requires that the leader's replica has every committed record. At worst, a corrupt backend fails
    /// to return an existing collection, so the write replaces that collection without reclaiming its pages.
    package var allowsBlindWrites: Bool = false
    /// The ID of the write set that is waiting for disk space, if there is one.
    package var pendingWriteSetID: UInt64?
    /// The earliest due time of the reclaim tasks that were written, in milliseconds since 1970.
    package private(set) var earliestTaskDueAt: UInt64?
    /// The collections that were written and the streams that were removed, for which clients may be waiting.
    package private(set) var changedCollections: [(database: Int, key: Bytes, type: ValueType)] = []
    package var absentKeyWatches: AbsentKeyWatches?
    /// The keys of `absentKeyWatches` that were written. They stay in that table until the group commit has an outcome,
    /// because an EXEC that creates its own watched key may have to run again.
    package private(set) var createdWatchedKeys: Set<AbsentKeyWatches.Target> = []
    /// The value of the root record before this group commit, once `loadRoot` has read it.
    package private(set) var initialRoot: Bytes?
    /// Whether any client may be subscribed. If not, keyspace events are not collected.
    package var hasSubscribers: Bool = false
    package var outbox: Outbox = Outbox()
    /// The keys of the scripts that were used and whose TTL needs renewal.
    package internal(set) var scriptsToRenew: Set<Key> = []
    /// The enabled classes of keyspace events, from the root that was parsed last. They are current, because every
    /// access to a key parses the root again if it has changed.
    private var eventClasses: EventClasses = []
    private var cachedRoot: (root: Root, prefixes: [Bytes?])?

    package init(records: RecordSet, layout: KeyLayout, seed: UInt64) {
        self.records = records
        self.layout = layout
        random = SplitMix64(seed: seed)
        stamp = random.next()
    }

    var budget: RequestBudget { records.budget }

    /// A new ID for a tree, space or script generation. It is random, because a restore would roll a counter back.
    package func newID() -> UInt64 { random.next() | 1 << 63 }

    // MARK: Entries

    /// Returns the key's entry; `nil` if the key does not exist.
    /// - Throws: `CommandError` if the stored value is corrupt.
    package func get(_ key: Bytes, in database: Int) throws -> Entry? {
        guard let stored = try records.get(storedKey(key, in: database)) else { return nil }
        if Envelope.isPresent(in: stored.bytes) { try budget.spend(Work.copying(stored.bytes.count)) }
        do { return try Entry(stored: stored) } catch { throw CommandError.corrupt(key) }
    }

    /// Whether the key exists. Also works for a corrupt value.
    package func contains(_ key: Bytes, in database: Int) throws -> Bool {
        try records.get(storedKey(key, in: database)) != nil
    }

    /// Replaces the key's entry. The pages of a replaced collection are reclaimed, unless the new entry has the same
    /// tree. If the new entry has expired, or is an empty collection other than a stream, the key is deleted instead.
    /// - Parameter alwaysEmitsNewEvent: emits the `new` event even if the key exists, as RENAME and COPY do in Redis.
    package func put(_ key: Bytes, _ entry: Entry, in database: Int, alwaysEmitsNewEvent: Bool = false) throws {
        let (recordKey, isTruncated) = try encodedKey(of: key, in: database)
        if entry.type == .string { try checkValueLength(entry.payload.count) }
        let skipsComparison: Bool =
            try allowsBlindWrites && records.peek(recordKey).map { Envelope.isPresent(in: $0.bytes) } != true
        let old = skipsComparison ? nil : try head(at: recordKey)
        var entry = entry
        entry.expiryTaskDueAt = entry.expiresAt
        let isEmpty = entry.count == 0 && entry.type != .string && entry.type != .stream
        let isKept = !isEmpty && (entry.expiresAt == 0 || entry.expiresAt > records.now)
        if skipsComparison, emitsEvents(.expired) { try records.compareIfExpired(recordKey) }
        if !isEmpty, emitsEvents(.new), try alwaysEmitsNewEvent || records.peek(recordKey) == nil {
            notify(.new, "new", key, in: database)
        }
        try moveExpiryTask(of: recordKey, from: old, to: isKept ? entry : nil)
        if let old, old.treeID != entry.treeID { try scheduleReclaim(old, at: recordKey) }
        if !isKept { try scheduleReclaim(entry, at: recordKey) }
        if old?.type == .stream { try recordChange(of: key, in: database, type: .stream) }
        if isKept, entry.type != .string { try recordChange(of: key, in: database, type: entry.type) }
        let target = AbsentKeyWatches.Target(key, in: database)
        if isKept, absentKeyWatches?.version(of: target) != nil { createdWatchedKeys.insert(target) }
        try records.put(recordKey, isKept ? entry.encoded(fullKey: isTruncated ? key : nil) : nil)
    }

    private func recordChange(of key: Bytes, in database: Int, type: ValueType) throws {
        guard changedCollections.last.map({ $0 != (database, key, type) }) ?? true else { return }
        try budget.chargeRequestMemory(Footprint.elementReferences + Footprint.of(key))
        changedCollections.append((database, key, type))
    }

    /// Deletes the key, and returns whether it existed. This takes O(1), because pages are reclaimed in the background.
    @discardableResult
    package func delete(_ key: Bytes, in database: Int) throws -> Bool {
        let recordKey: Key = try storedKey(key, in: database)
        if try head(at: recordKey)?.type == .stream { try recordChange(of: key, in: database, type: .stream) }
        return try delete(recordKey)
    }

    /// Removes the key and returns its entry, without reclaiming the entry's pages. The caller must `put` the entry
    /// under another key.
    package func take(_ key: Bytes, in database: Int) throws -> Entry? {
        guard let entry = try get(key, in: database) else { return nil }
        let recordKey = try storedKey(key, in: database)
        if entry.type == .stream { try recordChange(of: key, in: database, type: .stream) }
        try moveExpiryTask(of: recordKey, from: entry, to: nil)
        try records.put(recordKey, nil)
        return entry
    }

    package func prefetch(_ keys: some Sequence<Bytes>, in database: Int) throws {
        try records.prefetch(try keys.map { try storedKey($0, in: database) })
    }

    /// Throws if `length` exceeds the limit on values. Call this before building a string or element, so that a huge
    /// length allocates nothing.
    package func checkValueLength(_ length: Int) throws {
        guard length > records.limits.valueBytes else { return }
        let text =
            "string exceeds maximum allowed size of \(records.limits.valueBytes) bytes (limits.max_redis_value_bytes"
            + (records.limits.valueBytes < CommandLimits.valueBytesCeiling ? " or max_value_bytes)" : ")")
        // Redis also rejects a length above its own maximum, but continues the transaction. The error for such a length
        // must therefore not abort the transaction.
        if length > CommandLimits.redisMaximumStringBytes { throw CommandError(text) }
        throw CommandAbort.tooLarge(text)
    }

    package func storedKey(_ key: Bytes, in database: Int) throws -> Key { try encodedKey(of: key, in: database).key }

    /// Returns the next Redis keys of a database, in the order of their stored keys. It examines at most about `limit`
    /// records.
    /// - Parameter prefix: narrows the scan. Most keys without this prefix are skipped, but the caller must still
    ///   filter.
    /// - Returns: the keys, and in `resumeAfter` the position at which to continue, or `nil` at the end. The position
    ///   stays valid across FLUSHDB and SWAPDB.
    package func scan(_ database: Int, prefix: Bytes = [], after: Bytes?, limit: Int) throws -> (
        keys: [Bytes], resumeAfter: Bytes?
    ) {
        let spacePrefix = try spacePrefix(of: database)
        // Plain ASCII is stored unchanged, even at the start of a truncated key.
        let plainPrefix = prefix.prefix(256).prefix { $0 &- 1 < 0x7F && $0 != UInt8(ascii: "%") }
        let start = after.flatMap { try? Key(validating: spacePrefix + $0) }
        let page = try records.scan(prefix: spacePrefix + plainPrefix, after: start, limit: limit)
        var (keys, pageEnd) = ([Bytes](), page.resumeAfter)
        let readBytesLimit = records.readBytes + records.limits.maximumReadBytes / 8
        for recordKey in page.keys {
            if let key = try redisKey(at: recordKey, in: spacePrefix) { keys.append(key) }
            // Recovering a truncated key requires reading its value, so a full page could exceed the limit on reads.
            if records.readBytes > readBytesLimit {
                pageEnd = recordKey
                break
            }
        }
        return (keys, pageEnd.map { Array($0.bytes.dropFirst(spacePrefix.count)) })
    }

    /// Returns the Redis key for a stored key, or `nil` if there is none. A record written over HTTP may have a key to
    /// which no Redis key maps.
    func redisKey(at recordKey: Key, in spacePrefix: Bytes) throws -> Bytes? {
        let key =
            try KeyLayout.unescaped(recordKey.bytes[spacePrefix.count...])
            ?? records.get(recordKey).flatMap { try? Entry.fullKey(in: $0.bytes) }
        try budget.spend(Work.hashing(key?.count ?? 0))
        return key.flatMap { KeyLayout.storedKey($0, in: spacePrefix).key == recordKey ? $0 : nil }
    }

    private func encodedKey(of key: Bytes, in database: Int) throws -> (key: Key, isTruncated: Bool) {
        guard key.count <= CommandLimits.maximumKeyBytes else {
            throw CommandAbort.tooLarge("the key has \(key.count) bytes; the limit is \(CommandLimits.maximumKeyBytes)")
        }
        try budget.spend(Work.perValue + Work.hashing(key.count))
        return KeyLayout.storedKey(key, in: try spacePrefix(of: database))
    }

    // MARK: Keyspace events

    /// Emits a keyspace event. Call this after the write that the event reports.
    func notify(_ eventClass: EventClasses, _ name: String, _ key: Bytes, in database: Int) {
        guard emitsEvents(eventClass) else { return }
        budget.spendOutsideRequest(Work.perValue)
        outbox.add(.event(name, key: key, database: database, channels: eventClasses.channels))
    }

    private func emitsEvents(_ eventClass: EventClasses) -> Bool {
        hasSubscribers && eventClasses.contains(eventClass) && !eventClasses.channels.isEmpty
    }

    // MARK: Reclaiming

    /// Returns the entry at a stored key, in order to find a collection's head. Returns `nil` if the record is absent,
    /// has no `Envelope` (a plain string), or cannot be decoded.
    func head(at recordKey: Key) throws -> Entry? {
        guard let stored = try records.get(recordKey), Envelope.isPresent(in: stored.bytes) else { return nil }
        try budget.spend(Work.copying(stored.bytes.count))
        return try? Entry(stored: stored)
    }

    @discardableResult
    func delete(_ recordKey: Key) throws -> Bool {
        guard try records.get(recordKey) != nil else { return false }
        if let old = try head(at: recordKey) {
            try moveExpiryTask(of: recordKey, from: old, to: nil)
            try scheduleReclaim(old, at: recordKey)
        }
        try records.put(recordKey, nil)
        return true
    }

    private func scheduleReclaim(_ entry: Entry, at recordKey: Key) throws {
        guard entry.pageCount > 0 else { return }
        try schedule(ReclaimTask(.tree, id: entry.treeID, headKey: recordKey.bytes))
    }

    /// Updates the reclaim task that is due when the collection expires. The task is needed because the store deletes
    /// an expired head without running a Redis command, so nothing else would reclaim the collection's pages.
    private func moveExpiryTask(of recordKey: Key, from old: Entry?, to new: Entry?) throws {
        let task: (Entry?) -> ReclaimTask? = { entry in
            guard let entry, entry.pageCount > 0, entry.expiryTaskDueAt != 0 else { return nil }
            return ReclaimTask(.tree, id: entry.treeID, dueAt: entry.expiryTaskDueAt, headKey: recordKey.bytes)
        }
        let (before, after) = (task(old), task(new))
        guard before != after else { return }
        if let before { try records.put(before.key(in: layout), nil) }
        if let after { try schedule(after) }
    }

    func schedule(_ task: ReclaimTask) throws {
        try records.put(task.key(in: layout), task.encoded)
        earliestTaskDueAt = min(earliestTaskDueAt ?? .max, task.dueAt)
    }

    // MARK: The root

    /// Reads the root into `initialRoot`. Call this before any write.
    /// - Returns: the root's version if the root is a `WriteSetMarker`, and otherwise `nil`.
    package func loadRoot() throws -> Version? {
        initialRoot = try records.get(layout.rootKey)?.bytes
        return initialRoot.flatMap(WriteSetMarker.init(encoded:)) == nil ? nil : try records.version(of: layout.rootKey)
    }

    /// Empties a database in O(1).
    package func flush(_ database: Int) throws {
        var root = try root()
        try schedule(ReclaimTask(.databaseSpace, id: root.spaceIDs[database]))
        root.spaceIDs[database] = newID()
        try save(root)
    }

    package func swap(_ first: Int, _ second: Int) throws {
        var root = try root()
        root.spaceIDs.swapAt(first, second)
        try save(root)
    }

    /// The key of a script's record.
    /// - Parameter digest: 40 lower-case hexadecimal digits.
    package func scriptKey(_ digest: Bytes) throws -> Key {
        Key(unchecked: layout.scriptsPrefix(generation: try root().scriptGeneration) + digest)
    }

    package func flushScripts() throws {
        var root = try root()
        try schedule(ReclaimTask(.scripts, id: root.scriptGeneration))
        root.scriptGeneration = newID()
        try save(root)
    }

    func setEventClasses(_ classes: EventClasses) throws {
        var root: Root = try root()
        // Skip an unchanged value: applications set the classes at every startup, and writing the root wakes all
        // blocked clients.
        guard root.eventClasses != classes else { return }
        root.eventClasses = classes
        try save(root)
    }

    /// Discards the cached root. Must be called after a rollback, which may have undone a change to the root.
    package func invalidateRootCache() { cachedRoot = nil }

    func root() throws -> Root {
        if let cachedRoot { return cachedRoot.root }
        let stored = try records.get(layout.rootKey)
        guard let root = try? Root(encoded: stored?.bytes) else {
            throw CommandAbort(CommandError("the record \(layout.rootKey) is corrupt; restore it from a backup"))
        }
        cachedRoot = (root, Array(repeating: nil, count: root.spaceIDs.count))
        eventClasses = root.eventClasses
        return root
    }

    /// The prefix of the stored keys of a database.
    func spacePrefix(of database: Int) throws -> Bytes {
        if let prefix = cachedRoot?.prefixes[database] { return prefix }
        let prefix = layout.spacePrefix(try root().spaceIDs[database])
        cachedRoot?.prefixes[database] = prefix
        return prefix
    }

    private func save(_ root: Root) throws {
        invalidateRootCache()
        try records.put(layout.rootKey, RecordSet.Value(root.encoded))
    }
}
