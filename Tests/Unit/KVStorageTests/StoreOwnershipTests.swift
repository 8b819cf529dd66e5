import KVProtocols
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

@Suite struct StoreOwnershipTests {
    /// Runs a claim up to its next call of the backend. It replays the results of the earlier calls, so that a test can
    /// interleave claims without threads.
    private final class Stepper: StorageBackend {
        static let paused = StorageError(.closed, "paused")

        let store: FakeBackend
        let identity: UInt64
        private let state = Mutex<(results: [[UInt8]?], next: Int, hasStepped: Bool)>(([], 0, false))

        init(_ store: FakeBackend, _ identity: UInt64) {
            self.store = store
            self.identity = identity
        }

        /// Whether the claim has succeeded; `nil` if it has more steps.
        func step() -> Bool? {
            state.withLock { ($0.next, $0.hasStepped) = (0, false) }
            do {
                try StoreOwnership(of: self, partitions: 0).claim(for: identity)
                return true
            } catch {
                #expect([.closed, .foreign].contains(error.code))
                return error.code == .closed ? nil : false
            }
        }

        private func call(_ body: () throws(StorageError) -> [UInt8]?) throws(StorageError) -> [UInt8]? {
            var now = state.withLock { $0 }
            if now.next == now.results.count {
                guard !now.hasStepped else { throw Self.paused }
                now.results.append(try body())
                now.hasStepped = true
            }
            now.next += 1
            state.withLock { $0 = now }
            return now.results[now.next - 1]
        }

        func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
            try call { () throws(StorageError) in try store.metadata(scope, name) }
        }

        func apply(_ batch: [StorageOperation]) throws(StorageError) {
            _ = try call { () throws(StorageError) in
                try store.apply(batch)
                return nil
            }
        }

        var capabilities: BackendCapabilities { store.capabilities }
        func read(_ partition: PartitionID, _ key: Key) -> Record? { nil }
        func scan(_ request: ScanRequest) -> ScanPage { ScanPage(entries: [], isLast: true) }
        func statistics() throws(StorageError) -> BackendStatistics { try store.statistics() }
        func close() {}
        func destroy() {}
    }

    private let store = FakeBackend()
    private var ownership: StoreOwnership { StoreOwnership(of: store, partitions: 4) }

    @Test func `at most one directory wins concurrent claims of a store, despite restarts at any step`() throws {
        var counts = [0, 0]
        for seed in 1...3_000 as ClosedRange<UInt64> {
            let store = FakeBackend()
            var (random, winners) = (SplitMix64(seed: seed), Set<UInt64>())
            var running = (1...UInt64(2 + random.below(2))).map { Stepper(store, $0) }
            var index = 0
            while !running.isEmpty {
                if index >= running.count || random.below(3) == 0 { index = random.below(running.count) }
                let result = running[index].step()
                if result == true { winners.insert(running[index].identity) }
                if random.below(result == nil ? 30 : 3) == 0 {
                    running[index] = Stepper(store, running[index].identity)
                } else if result != nil {
                    running.remove(at: index)
                }
            }
            try #require(winners.count <= 1, "seed \(seed)")
            #expect(try StoreOwnership(of: store, partitions: 0).inspect().owner == winners.first, "seed \(seed)")
            counts[winners.count] += 1
        }
        #expect(counts.allSatisfy { $0 > 100 }, "the schedules reach both outcomes: \(counts)")
    }

    @Test(arguments: 0..<12) func `a claim that a crash has interrupted is completed`(steps: Int) throws {
        let first = Stepper(store, 7)
        for _ in 0..<steps { _ = first.step() }
        try ownership.claim(for: 7)
        #expect(try ownership.inspect().owner == 7)
        #expect(throws: StorageError.self) { try ownership.claim(for: 8) }
    }

    @Test func `a released store belongs to the directory in its checkpoint`() throws {
        let checkpoint = StorageCheckpoint(
            position: 3, directoryID: 0x0102_0304_0506_0708, digestSeed: 5, partitionCount: 4)
        try store.apply([.metadata(.node, StorageCheckpoint.name, checkpoint.bytes)])
        try ownership.claim(for: checkpoint.directoryID)
        let error = #expect(throws: StorageError.self) { try ownership.claim(for: 9, adoptsData: true) }
        #expect(error?.message == StoreOwnership.otherOwnerError.message)
        #expect(store.state.withLock { $0.batches.count } == 1)
    }

    @Test func `unowned data is rejected and left untouched, unless the directory has run before`() throws {
        try store.apply([.put(PartitionID(3), key("k"), record(key("k"), 1, "v"))])
        for identity in [nil, 7] as [UInt64?] {
            let error = #expect(throws: StorageError.self) { try ownership.check(for: identity) }
            #expect(error?.message == StoreOwnership.notEmptyError.message)
        }
        #expect(throws: StorageError.self) { try ownership.claim(for: 7) }
        #expect(store.state.withLock { $0.batches.count } == 1)
        try ownership.claim(for: 7, adoptsData: true)
        #expect(try ownership.inspect().owner == 7)
    }
}
