import KVProtocols
import KVReplication
import Testing

import KVSimulator

/// The simulator's own checks of disks. If they are too strict they report false violations, and if too lax they miss
/// real ones.
@Suite struct SimulatedStoreTests {
    private let key = Key(unchecked: Array("k".utf8))

    private func record(_ sequence: UInt64) -> Record {
        Record(
            key: key, version: Version(ballot: Ballot(counter: 2, node: NodeID(1)), sequence: sequence), value: [1])
    }

    private func store() -> SimulatedStore {
        SimulatedStore(state: PartitionState(membership: .none, promised: .zero, purgeEpoch: 0))
    }

    /// The case of seeds 10077204 and 10186019 of `membership`: a member acknowledges a record, rejoins and gets a
    /// newer one, all within one slow sync. That must not be reported as a false acknowledgement.
    @Test func aRecordWrittenAndWipedInOneSyncCountsAsHavingReachedTheDisk() {
        var store = store()
        store.put(key, record(1), replacing: .absent)
        store.wipe()
        store.put(key, record(2), replacing: .absent)
        #expect(!store.reached(key, record(1).version))
        store.sync(upTo: 2)
        #expect(store.reached(key, record(1).version))
        #expect(!store.reached(key, record(2).version))
        store.sync(upTo: 3)
        #expect(store.reached(key, record(2).version))
    }

    @Test func aRecordWipedByAnEarlierSyncNoLongerCountsAsOnDisk() {
        var store = store()
        store.put(key, record(1), replacing: .absent)
        store.syncAll()
        store.wipe()
        store.syncAll()
        #expect(store.reached(key, record(1).version), "it was there until amid this sync")
        store.put(Key(unchecked: [1]), record(9), replacing: .absent)
        store.syncAll()
        #expect(!store.reached(key, record(1).version))
    }

    /// The case of seed 273293 of `controller`: a reply names a durable record and waits for a slow sync. Meanwhile the
    /// record is reverted, and a newer one is staged.
    @Test func aFalsifiedRecordCountsOnlyForMessagesThatWereWaiting() {
        var store = store()
        store.put(key, record(2), replacing: .absent)
        store.syncAll()
        store.save(store.state)
        store.falsify(key, as: record(1))
        store.save(store.state)
        store.put(key, record(3), replacing: .found(record(1).version))
        #expect(!store.reached(key, record(2).version))
        store.sync(upTo: 2)
        #expect(store.reached(key, record(2).version))
        #expect(!store.reached(key, record(3).version))
        store.sync(upTo: 3)
        #expect(!store.reached(key, record(2).version))
    }

    /// The case of seeds 10075775 and 10162393 of `disks`: a corrupt record must not count as repaired before the newer
    /// one is on the disk. Otherwise another disk may be lost while a crash brings the corrupt record back, which no
    /// replication survives.
    @Test func aRecordCountsAsCorruptUntilItsReplacementIsOnDisk() {
        var store = store()
        store.put(key, record(1), replacing: .absent)
        store.syncAll()
        store.corrupt(key, wholly: true)
        store.put(key, record(2), replacing: .corrupt)
        #expect(store.hasCorruptRecord)
        store.crash(keeping: 0)
        #expect(store.hasCorruptRecord)
        store.put(key, record(3), replacing: .corrupt)
        store.syncAll()
        #expect(!store.hasCorruptRecord)
    }
}
