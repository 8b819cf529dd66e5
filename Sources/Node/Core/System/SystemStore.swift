import KVProtocols
import KVReplication
import KVStorage

/// The system partition as its state machine sees it. All reads come from memory, so a slow or corrupt backend cannot
/// affect the controller while the node runs.
struct SystemStore: ReplicaStore {
    private let storage: NodeStorage
    private var image: SystemImage
    private var savedStatePosition: UInt64 = 0
    private(set) var digest = PartitionDigest()

    init(_ image: SystemImage, storage: NodeStorage) {
        self.image = image
        self.storage = storage
        for (key, record) in image.records {
            digest.update(key, from: nil, to: record.version, seed: storage.digestSeed)
        }
    }

    var state: PartitionState { image.state }
    var highestVersion: Version { image.highestVersion }
    var isStateDurable: Bool { storage.durablePosition >= savedStatePosition }
    var digestSeed: UInt64 { storage.digestSeed }
    var hasTimeForScans: Bool { true }
    var valueOfAbsentKey: [UInt8]? { SystemRequest.emptyValue }

    func sum(ofBucket bucket: Int) -> UInt64 { digest.buckets[bucket] }
    func version(of key: Key) -> LookupResult<Version> { image.records[key].map { .found($0.version) } ?? .absent }
    func record(of key: Key) -> LookupResult<Record> { image.records[key].map { .found($0) } ?? .absent }
    func lastChanges(limit: Int) -> [RecentVersions.Entry] { [] }
    func finishWalkPage(_ page: WalkPage, after: Key?) -> WalkPage { page }

    func versions(after: Key?, through last: Key?, limit: Int) -> LookupResult<WalkPage> {
        let keys = SystemImage.keys.filter { key in after.map { $0 < key } ?? true }
        let entries = keys.compactMap { key in image.records[key].map { WalkPage.Entry(key: key, version: $0.version) }
        }
        return .found(WalkPage(entries: entries, next: nil))
    }

    mutating func put(_ key: Key, _ record: Record, replacing: LookupResult<Version>) {
        digest.update(key, from: image.records[key]?.version, to: record.version, seed: storage.digestSeed)
        image.put(key, record, in: storage)
    }

    mutating func save(_ state: PartitionState) {
        image.save(state, in: storage)
        savedStatePosition = storage.appendedPosition
    }

    mutating func wipe() { wipe(keeping: state) }

    mutating func wipe(keeping state: PartitionState) {
        image.wipe(keeping: state, in: storage)
        (digest, savedStatePosition) = (PartitionDigest(), storage.appendedPosition)
    }

    // The remaining requirements have nothing to do: `SystemReplica` admits no transactions or tombstones, and records
    // in memory always match their digest.

    var register: LookupResult<Register> { .absent }
    var quarantine: Version? { nil }

    func tombstones(after: Key?, limit: Int) -> WalkPage? { WalkPage(entries: [], next: nil) }
    func purge(_ key: Key, replacing: Version) {}
    func save(_ register: Register) {}
    func save(quarantine: Version?) {}
    func acceptLoss() {}
}
