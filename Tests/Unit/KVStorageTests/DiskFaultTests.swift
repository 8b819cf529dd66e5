import KVProtocols
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

/// Each disk call in turn is made to fail.
@Suite(.timeLimit(.minutes(4))) struct DiskFaultTests {
    static let actions: [StorageWorld.Action] =
        CrashTests.scripts[2].actions + CrashTests.scripts[3].actions + [.restart] + CrashTests.recycling

    /// Runs until the storage cannot be opened. Returns `true` if it reached the end.
    static func run(_ world: StorageWorld) -> Bool {
        do {
            try world.run(actions)
            return true
        } catch {
            return false
        }
    }

    static func calls() throws -> Int {
        let world = try StorageWorld()
        try world.run(actions)
        return world.disk.state.withLock { $0.calls }
    }

    @Test func `after any failed disk call, no write that a power cut could lose is acknowledged`() throws {
        let calls = try Self.calls()
        var states = 0
        var poisoned = 0
        for call in 1...calls {
            var randomness = Randomness(UInt64(call))
            // A directory that could not even be opened has acknowledged nothing.
            guard let world = try? StorageWorld(failing: call..<call + 1) else { continue }
            _ = Self.run(world)
            if world.storage.failure != nil { poisoned += 1 }
            var checker = CrashChecker(world)
            let moments = world.recorder.takeAll()
            guard let last = moments.last, let other = moments.randomElement(using: &randomness) else { continue }
            let end = CrashRecorder.Moment(
                image: last.image, content: last.content, job: nil, acknowledged: world.acknowledged)
            try checker.check(end, drawn: 2, &randomness)
            try checker.check(other, drawn: 1, &randomness)
            states += checker.states
        }
        #expect(poisoned > 10)
        print("crash states: \(states) (one of \(calls) calls fails, \(poisoned) times for good)")
    }

    @Test(arguments: [1, 3])
    func `a temporarily full disk delays writes and loses nothing`(length: Int) throws {
        let calls = try Self.calls()
        var states = 0
        var survived = 0
        for call in 1...calls {
            var randomness = Randomness(UInt64(call))
            guard let world = try? StorageWorld(failing: call..<call + length, failure: SimulatedDisk.full),
                Self.run(world)
            else { continue }
            // Only a failed sync is a permanent failure, because the state that it left is unknown.
            let hasFailedSync = world.disk.state.withLock { $0.hasFailedSync }
            #expect((world.storage.failure == nil) || hasFailedSync, "call \(call): \(world.storage.failure as Any)")
            try world.run([.settle, .settle, .settle, .settle, .settle])
            if world.storage.failure == nil {
                survived += 1
                #expect(world.acknowledged == world.storage.appendedPosition, "call \(call)")
                #expect(world.storage.degradation == nil, "call \(call)")
            }
            guard let last = world.recorder.takeAll().last else { continue }
            var checker = CrashChecker(world)
            let end = CrashRecorder.Moment(
                image: last.image, content: last.content, job: nil, acknowledged: world.acknowledged)
            try checker.check(end, drawn: 1, &randomness)
            states += checker.states
        }
        #expect(survived > calls / 4)
        print("crash states: \(states) (full for \(length) of \(calls) calls, survived \(survived))")
    }

    @Test func `no write is acknowledged after a backend commit fails`() throws {
        let world = try StorageWorld()
        try world.run([.put(0, "a"), .settle])
        world.backend.state.withLock { $0.failures = [StorageError(.poisoned, "a commit failed")] }
        // The journal is processing the second entry while the flusher fails.
        try world.run([.tick, .put(0, "b"), .commit, .flusher, .events])
        #expect(world.storage.failure?.code == .poisoned)
        try world.run([.journal, .events, .settle])
        #expect(world.storage.durablePosition == 1)
    }

    @Test func `a journal that is out of space continues in a segment that a flush has freed`() throws {
        let world = try StorageWorld()
        for number in 0..<150 { try world.run([.put(0, "k\(number)"), .commit, .journal, .events]) }
        #expect(try world.storage.statistics().journalSegments > 2)
        try world.run(.tick)
        world.disk.state.withLock { $0.rejectsFiles = true }
        for number in 0..<80 { try world.run([.put(0, "k\(number)"), .commit, .journal, .events]) }
        #expect(world.storage.degradation?.code == .full)
        #expect(world.acknowledged < 230)
        // No space is freed, but the flusher catches up.
        try world.run([.flusher, .events, .settle])
        #expect(world.acknowledged == 230)
        #expect(world.storage.degradation == nil)
    }

    @Test func `a slow disk fills the overlay, and the backend receives no write before it is durable`() throws {
        let world = try StorageWorld()
        for number in 0..<600 { try world.run([.put(number % 2, "k\(number)"), .commit, .tick, .flusher, .events]) }
        #expect(world.storage.isOverOverlayLimit)
        #expect(world.acknowledged == 0)
        #expect(world.backend.state.withLock { $0.batches.isEmpty })
        try world.run([.settle, .tick, .settle])
        #expect(world.acknowledged == 600)
        #expect(!world.storage.isOverOverlayLimit)
    }
}
