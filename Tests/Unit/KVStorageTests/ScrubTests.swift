import KVProtocols
import KVTestSupport
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

/// The scrub as a part of a node's storage.
@Suite(.timeLimit(.minutes(4))) struct ScrubTests {
    let place: TestDirectory
    let partition = PartitionID(1)

    init() throws { place = try TestDirectory(isCreated: false) }

    private var settings: NodeStorage.Settings {
        var settings = StorageFixture.small
        settings.scrubBytesPerSecond = 1 << 30
        settings.scrubPassMilliseconds = 0
        return settings
    }

    /// Handles events until `choose` selects one.
    private func next<Result>(_ fixture: StorageFixture, _ choose: (StorageEvent) -> Result?) -> Result {
        while true {
            let events = fixture.events.wait { events -> [StorageEvent]? in
                defer { events.removeAll() }
                return events.isEmpty ? nil : events
            }
            for event in events { fixture.storage.handle(event) }
            for event in events {
                if let result = choose(event) { return result }
            }
        }
    }

    @Test func `a corrupt record is reported and counted in the statistics`() throws {
        let backend = FakeBackend()
        let fixture = try StorageFixture(place, backend: backend, settings: settings)
        for number in 0..<50 { try fixture.storage.write(partition, try key("k\(number)"), 1, "v") }
        fixture.flush()
        let bad = try key("k31")
        backend.state.withLock { _ = $0.corrupt.insert(bad) }
        let found = next(fixture) { event -> Key? in
            if case .corruptRecord(_, let key, let error) = event, error.code == .damaged { key } else { nil }
        }
        #expect(found == bad)
        // A pass that began after the flush sees all the other records.
        let pass = next(fixture) { if case .scrubbed(let pass) = $0, pass.records == 49 { pass } else { nil } }
        #expect(pass.corrupt == 1)
        #expect(try fixture.storage.statistics().scrub.partitions == StorageFixture.partitions)
        try fixture.storage.stop()
        let metrics = try #require(fixture.storage.scrub?.metrics)
        #expect(metrics.corrupt >= 1 && metrics.passes >= 1 && metrics.records >= 49)
    }

    @Test(arguments: [true, false])
    func `concurrent writes, purges and wipes are not reported as corruption`(atomic: Bool) throws {
        let fixture = try StorageFixture(place, backend: FakeBackend(atomic: atomic), settings: settings)
        let storage = fixture.storage
        var randomness = Randomness(7)
        var passes = 0
        var turn: UInt64 = 0
        while passes < 20 || turn < 2_000, storage.failure == nil {
            turn += 1
            let key = try key("k\(Int.random(in: 0..<100, using: &randomness))")
            switch Int.random(in: 0..<100, using: &randomness) {
            case 0: storage.wipe(partition)
            case 1..<20:
                if let old = try storage.version(partition, key) {
                    storage.purge(partition, key, replacing: old)
                }
            case 20..<40: try storage.write(partition, key, turn, nil)
            default: try storage.write(partition, key, turn, "value \(turn)")
            }
            storage.commit()
            storage.tick(nowMilliseconds: turn * 100)
            // The test must not outpace a slow disk: entries that are not durable are not flushed, and the scrub waits
            // for flushes.
            let isAhead = storage.appendedPosition > storage.durablePosition + 200
            let events = fixture.events.wait { events -> [StorageEvent]? in
                defer { events.removeAll() }
                return events.isEmpty && isAhead ? nil : events
            }
            for event in events {
                storage.handle(event)
                switch event {
                case .scrubbed(let pass):
                    passes += 1
                    #expect(pass.corrupt == 0 && pass.unreadable == 0)
                case .corruptRecord, .unreadable, .inconsistent, .failed: Issue.record("\(event)")
                default: break
                }
            }
        }
        try storage.stop()
    }

    @Test func `scrubbing pauses while the overlay or the disk is full`() throws {
        var settings = settings
        settings.overlayLimitBytes = 2_000
        let backend = FakeBackend()
        let directory = try DataDirectory(path: place.path, backendType: "fake", disk: SystemDisk(), newIdentity: 5)
        let storage = try NodeStorage(
            directory: directory, backend: backend, partitions: 4, settings: settings, driver: .caller
        ) { _ in }
        let scrub = try #require(storage.scrub)
        storage.tick(nowMilliseconds: 1)
        #expect(scrub.step() != .idle)
        for number in 0..<50 { try storage.write(partition, try key("k\(number)"), 1, "value") }
        #expect(storage.isOverOverlayLimit)
        storage.tick(nowMilliseconds: 2)
        #expect(scrub.step() == .idle)
        storage.commit()
        storage.journal.runWhileBusy()
        storage.handle(.durable(50))
        storage.flusher.runWhileBusy()
        storage.handle(.flushed(50))
        storage.tick(nowMilliseconds: 3)
        #expect(scrub.step() != .idle)
        storage.handle(.flushFailed(StorageError(.full, "full")))
        storage.tick(nowMilliseconds: 4)
        #expect(scrub.step() == .idle)
        storage.abandon()
        #expect(scrub.step() == .ended)
    }

    @Test func `a corrupt state is rewritten, and a recomputed digest reflects a lost record`() throws {
        let backend = FakeBackend()
        let fixture = try StorageFixture(place, backend: backend, settings: settings)
        let storage = fixture.storage
        for number in 0..<5 { try storage.write(partition, try key("k\(number)"), 1, "v") }
        let state = PartitionState(
            membership: Membership(initial: [NodeID(1)]), promised: Ballot(counter: 3, node: NodeID(1)),
            purgeEpoch: 0)
        storage.save(partition, state)
        fixture.flush()
        let before = storage.digest(of: partition)
        let gone = try key("k2")
        backend.state.withLock { content in
            content.content.records[partition]?[gone] = nil
            content.corruptMetadata.insert(StorageCheckpoint.stateName)
            content.batches = []
        }
        var isStateReported = false
        var isLossReported = false
        while !isStateReported || !isLossReported {
            next(fixture) { event -> Void? in
                switch event {
                case .corruptState(partition, _): isStateReported = true
                case .inconsistent(partition): isLossReported = true
                default: return nil
                }
                return ()
            }
        }
        #expect(storage.digest(of: partition) == before)
        try storage.recomputeDigest(of: partition)
        #expect(storage.digest(of: partition) == digest(of: try storage.everything(partition)))
        fixture.flush()
        let repeated = StorageOperation.metadata(
            .partition(partition), StorageCheckpoint.stateName, PartitionStateCodec.encode(state))
        #expect(backend.state.withLock { $0.batches.contains { $0.contains(repeated) } })
        try storage.stop()
    }

    @Test func `the stored digest is correct again after many corrupt records are replaced`() throws {
        let backend = FakeBackend()
        let fixture = try StorageFixture(place, backend: backend)
        let storage = fixture.storage
        for number in 0..<20 { try storage.write(partition, try key("k\(number)"), 5, "v") }
        fixture.flush()
        let keys = try (0..<10).map { try key("k\($0)") }
        backend.state.withLock { $0.corrupt.formUnion(keys) }
        for key in keys {
            storage.put(partition, key, record(key, 6, "v"), replacing: nil)
            try storage.recomputeDigest(of: partition)
        }
        // The flush stores the correct record, although nothing requested it.
        fixture.flush()
        fixture.crash()
        let again = try StorageFixture(place, backend: backend.reopened())
        #expect(again.storage.digest(of: partition) == digest(of: try again.storage.everything(partition)))
        try again.storage.stop()
    }
}
