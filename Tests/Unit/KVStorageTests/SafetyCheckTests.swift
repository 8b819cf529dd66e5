import KVProtocols
import KVTestSupport
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

@Suite(.timeLimit(.minutes(1))) struct SafetyCheckTests {
    enum Fault: CaseIterable { case durableTooEarly, flushedTooEarly, skippedPosition, earlyVote, reported }

    @Test(arguments: Fault.allCases)
    func `a failed check stops the journal, and a restart recovers what was durable`(fault: Fault) throws {
        let (place, backend, partition) = (try TestDirectory(isCreated: false), FakeBackend(), PartitionID(0))
        let fixture = try StorageFixture(place, backend: backend)
        let storage = fixture.storage
        try storage.write(partition, try key("kept"), 1, "value")
        fixture.sync()
        if fault == .skippedPosition { storage.currentFrame.reset(firstPosition: 3) }
        try storage.write(partition, try key("suspect"), 2, "value")
        switch fault {
        case .durableTooEarly: storage.handle(.durable(2))
        case .flushedTooEarly: storage.handle(.flushed(2))
        case .skippedPosition: break
        case .earlyVote: #expect(storage.mayVote(upTo: 1) && !storage.mayVote(upTo: 2))
        case .reported: storage.halt(because: "a reason")
        }
        fixture.sync()
        #expect(storage.failure?.isSafetyViolation == true && storage.failure?.code == .poisoned)
        #expect(storage.durablePosition == 1)
        // The test would pass by chance if a submitted entry were still in the journal's queue.
        if fault != .skippedPosition { try storage.journal.drain() }
        #expect(throws: StorageError.self) { try storage.stop() }

        let restarted = try StorageFixture(place, backend: backend.reopened())
        #expect(try Array(restarted.storage.everything(partition).keys) == [key("kept")])
        try restarted.storage.write(partition, try key("later"), 3, "value")
        restarted.sync()
        #expect(restarted.storage.failure == nil)
        try restarted.storage.stop()
    }
}
