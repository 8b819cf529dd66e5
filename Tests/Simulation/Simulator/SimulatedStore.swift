public import KVProtocols
public import KVReplication

/// One member's disk, and the machine's view of it. Changes are visible immediately, and durable after a sync.
public struct SimulatedStore: ReplicaStore {
    /// The kind of corruption of a stored record.
    enum Corruption: Hashable, Sendable {
        case value
        /// The record shows a version that was never assigned to any record.
        case version
        case whole
    }

    /// The version that a corrupt header shows, which is newer than any real one.
    static let madeUp = Version(ballot: Ballot(counter: 1 << 40, node: NodeID(77)), sequence: 7)

    struct Slot: Hashable {
        var record: Record
        var corruption: Corruption?

        /// The version that digests and walks use. A record of unknown version counts as version zero.
        var version: Version {
            switch corruption {
            case nil, .value: record.version
            case .version: SimulatedStore.madeUp
            case .whole: .zero
            }
        }
    }

    struct Image: Hashable {
        var state: PartitionState
        var slots: [Key: Slot] = [:]
        /// The highest version that was ever put.
        var newest = Version.zero
        var register: Register?
        var isRegisterCorrupt = false
        /// The digest of the records that the store was given. Corruption changes `slots`, but not this.
        var digest = PartitionDigest()
        var quarantine: Version?

        var recomputedDigest: PartitionDigest {
            var result = PartitionDigest()
            for (key, slot) in slots {
                result.update(key, from: nil, to: slot.version, seed: SimulatedStore.digestSeed)
            }
            return result
        }
    }

    enum Change: Hashable {
        case put(Key, Record)
        case purge(Key)
        case save(PartitionState)
        case register(Register)
        case wipe
        case quarantine(Version?)
    }

    static let digestSeed: UInt64 = 0x1234_5678_9ABC_DEF0

    private(set) var visible: Image
    private(set) var disk: Image
    private(set) var staged: [Change] = []
    /// How many changes were ever staged, and how many of them are on the disk.
    private(set) var appended: UInt64 = 0
    private(set) var durable: UInt64 = 0
    private var stateAt: UInt64 = 0
    /// The version of the last tombstone that was purged, for each key.
    private(set) var purgedVersions: [Key: Version] = [:]
    /// The versions that the last sync purged or wiped from the disk, including those that it had just written, and
    /// those that were falsified after the first of its changes was staged.
    private var passed: [Key: Version] = [:]
    /// The versions that `falsify` took from the disk, each with the number of changes that were staged by then.
    private var falsified: [(key: Key, version: Version, appended: UInt64)] = []
    /// The digest after each staged change.
    private var stagedDigests: [PartitionDigest] = []
    /// The keys that the scrub has reported, until they are replaced or the process exits.
    private var reported: Set<Key> = []
    /// The last records that reached the disk, by key. A reverted page may show one of them.
    private(set) var history: [Key: [Record]] = [:]

    public init(state: PartitionState) {
        visible = Image(state: state)
        disk = visible
    }

    // MARK: - The machine's view

    public var state: PartitionState { visible.state }
    public var highestVersion: Version { visible.newest }
    public var register: LookupResult<Register> {
        visible.isRegisterCorrupt ? .corrupt : visible.register.map { .found($0) } ?? .absent
    }
    public var isStateDurable: Bool { durable >= stateAt }
    public var digestSeed: UInt64 { Self.digestSeed }
    public var quarantine: Version? { visible.quarantine }

    public var digest: PartitionDigest {
        var digest = visible.digest
        for key in reported { digest.update(key, from: nil, to: .zero, seed: Self.digestSeed) }
        return digest
    }

    public func sum(ofBucket bucket: Int) -> UInt64 { visible.digest.buckets[bucket] }

    public func version(of key: Key) -> LookupResult<Version> {
        guard let slot = visible.slots[key] else { return .absent }
        return slot.corruption == .whole || reported.contains(key) ? .corrupt : .found(slot.version)
    }

    public func record(of key: Key) -> LookupResult<Record> {
        guard let slot = visible.slots[key] else { return .absent }
        return slot.corruption == nil ? .found(slot.record) : .corrupt
    }

    public mutating func put(_ key: Key, _ record: Record, replacing: LookupResult<Version>) {
        let old = replacing == .absent ? nil : replacing.value ?? visible.slots[key]?.version
        reported.remove(key)
        visible.digest.update(key, from: old, to: record.version, seed: Self.digestSeed)
        stage(.put(key, record))
    }

    public mutating func purge(_ key: Key, replacing: Version) {
        visible.digest.update(key, from: replacing, to: nil, seed: Self.digestSeed)
        purgedVersions[key] = replacing
        stage(.purge(key))
    }

    public mutating func save(quarantine: Version?) { stage(.quarantine(quarantine)) }

    public mutating func acceptLoss() { visible.digest = recomputedDigest }

    public mutating func save(_ state: PartitionState) {
        stage(.save(state))
        stateAt = appended
    }

    public mutating func save(_ register: Register) { stage(.register(register)) }

    public mutating func wipe() {
        visible.digest = PartitionDigest()
        reported = []
        stage(.wipe)
    }

    public func lastChanges(limit: Int) -> [RecentVersions.Entry] {
        // A real store gets them from its journal, which was verified.
        let readable = visible.slots.filter { $0.value.corruption == nil }
        let entries = readable.map { RecentVersions.Entry(key: $0.key, version: $0.value.record.version) }
        return entries.sorted { ($0.version ?? .zero) < ($1.version ?? .zero) }.suffix(limit)
    }

    public var valueOfAbsentKey: [UInt8]?
    public var hasTimeForScans: Bool { true }
    public var hasTimeInTurn = true
    public var hasTimeForPurgeBatch = true
    public var hasJournalSpace: Bool = true
    public func canStoreOnFullDisk(bytes: Int) -> Bool { hasJournalSpace }
    public var hasSpaceForMoves: Bool = true
    public func hasSpaceForMove(bytes: Int) -> Bool { hasSpaceForMoves }

    public func versions(after: Key?, through: Key?, limit: Int) -> LookupResult<WalkPage> {
        let slots = visible.slots.filter { slot in after.map { $0 < slot.key } ?? true }.sorted { $0.key < $1.key }
        let entries = slots.prefix(limit).map { WalkPage.Entry(key: $0.key, version: $0.value.version) }
        return .found(WalkPage(entries: entries, next: entries.count < slots.count ? entries.last?.key : nil))
    }

    public func finishWalkPage(_ page: WalkPage, after: Key?) -> WalkPage {
        let entries = page.entries.map { reported.contains($0.key) ? .init(key: $0.key, version: .zero) : $0 }
        return WalkPage(entries: entries, next: page.next)
    }

    public func tombstones(after: Key?, limit: Int) -> WalkPage? {
        let keys = visible.slots.keys.filter { key in after.map { $0 < key } ?? true }.sorted()
        let looked = keys.prefix(limit)
        let entries = looked.compactMap { key -> WalkPage.Entry? in
            guard let slot = visible.slots[key], slot.corruption == nil, slot.record.isTombstone else { return nil }
            return WalkPage.Entry(key: key, version: slot.record.version)
        }
        return WalkPage(entries: entries, next: looked.count < keys.count ? looked.last : nil)
    }

    // MARK: - The simulator's view

    var recomputedDigest: PartitionDigest { visible.recomputedDigest }

    /// Makes all staged changes durable.
    public mutating func syncAll() { sync(upTo: appended) }

    /// Corrupts the key's stored record: only its value, or its header too.
    public mutating func corrupt(_ key: Key, wholly: Bool) {
        if spoil(key, wholly ? .whole : .value), wholly { reported.insert(key) }
    }

    /// Corrupts the transaction record, if there is one. Writing a new one repairs it.
    mutating func corruptRegister() {
        guard disk.register != nil, visible.register == disk.register else { return }
        disk.isRegisterCorrupt = true
        visible.isRegisterCorrupt = true
    }

    /// Corrupts the key's header so that it shows a version that no record ever had.
    public mutating func makeUpVersion(of key: Key) { _ = spoil(key, .version) }

    /// Whether any record is corrupt. This includes one that is hidden by a newer record that is not durable yet,
    /// because a crash would bring it back.
    public var hasCorruptRecord: Bool {
        visible.slots.values.contains { $0.corruption != nil } || disk.slots.values.contains { $0.corruption != nil }
    }

    /// Whether the replica has to be rebuilt, or would have to after a crash.
    public var isCorrupt: Bool {
        [visible, disk].contains { $0.quarantine != nil || $0.digest != $0.recomputedDigest }
    }

    /// Silently returns `record` for the key from now on; `nil` hides the key. Unflushed writes are not affected.
    /// - Returns: whether that changed anything.
    @discardableResult
    public mutating func falsify(_ key: Key, as record: Record?) -> Bool {
        guard visible.slots[key] == disk.slots[key], disk.slots[key]?.record != record, !staged.contains(.wipe),
            disk.slots[key]?.corruption == nil
        else { return false }
        if let lost = disk.slots[key]?.record.version { falsified.append((key, lost, appended)) }
        disk.slots[key] = record.map { Slot(record: $0) }
        visible.slots[key] = disk.slots[key]
        return true
    }

    /// The partition's state vanishes from the disk of a stopped node.
    public mutating func loseState() {
        disk.state = .empty
        visible.state = .empty
    }

    /// Whether the disk has this version of the key or a newer one, or had it briefly during the last sync, before that
    /// sync applied a purge or a wipe. An acknowledgement is then as valid as if it had been sent at that moment. The
    /// same holds for a version that was falsified while a message may have been waiting for the last sync.
    public func reached(_ key: Key, _ version: Version) -> Bool {
        (disk.slots[key].map { $0.record.version >= version } ?? false) || (passed[key].map { $0 >= version } ?? false)
    }

    /// Makes the staged changes up to `position` durable.
    public mutating func sync(upTo position: UInt64) {
        guard position > durable else { return }
        let count = Int(min(position, appended) - durable)
        passed.removeAll(keepingCapacity: true)
        for change in staged.prefix(count) {
            switch change {
            case .purge(let key): passed[key] = disk.slots[key]?.record.version
            case .wipe: for (key, slot) in disk.slots { passed[key] = slot.record.version }
            case .put(let key, let record): history[key] = history[key, default: []].suffix(3) + [record]
            case .save, .register, .quarantine: break
            }
            Self.apply(change, to: &disk)
        }
        falsified.removeAll { $0.appended <= durable }
        for lost in falsified { passed[lost.key] = max(passed[lost.key] ?? .zero, lost.version) }
        staged.removeFirst(count)
        if count > 0 { disk.digest = stagedDigests[count - 1] }
        stagedDigests.removeFirst(count)
        durable += UInt64(count)
    }

    /// Simulates a crash. Of the changes that were not durable, the first `kept` happen to reach the disk.
    public mutating func crash(keeping kept: Int) {
        sync(upTo: durable + UInt64(min(kept, staged.count)))
        staged = []
        appended = durable
        stateAt = durable
        visible = disk
        (stagedDigests, reported, falsified) = ([], [], [])
    }

    /// Replaces the disk.
    mutating func replace(by image: Image) {
        disk = image
        crash(keeping: 0)
    }

    /// Corrupts a record on the disk. Does nothing if a newer record is staged.
    mutating func spoil(_ key: Key, _ corruption: Corruption) -> Bool {
        guard var slot = disk.slots[key], visible.slots[key] == slot, slot.corruption == nil else { return false }
        slot.corruption = corruption
        disk.slots[key] = slot
        visible.slots[key] = slot
        return true
    }

    /// Reads all records and marks those that fail verification, as a node does when idle. Returns the affected keys in
    /// ascending order.
    @discardableResult
    public mutating func scrub() -> [Key] {
        let keys = visible.slots.filter { $0.value.corruption != nil }.keys.sorted()
        reported.formUnion(keys)
        return keys
    }

    private mutating func stage(_ change: Change) {
        staged.append(change)
        stagedDigests.append(visible.digest)
        appended += 1
        Self.apply(change, to: &visible)
    }

    private static func apply(_ change: Change, to image: inout Image) {
        switch change {
        case .put(let key, let record):
            image.slots[key] = Slot(record: record)
            image.newest = max(image.newest, record.version)
        case .purge(let key): image.slots[key] = nil
        case .save(let state): image.state = state
        case .quarantine(let version): image.quarantine = version
        case .register(let register): (image.register, image.isRegisterCorrupt) = (register, false)
        case .wipe: (image.slots, image.register, image.isRegisterCorrupt) = ([:], nil, false)
        }
    }
}
