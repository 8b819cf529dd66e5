import KVProtocols
import Synchronization

extension ConformanceSuite {
    static let concurrencyCases: [ConformanceCase] = [
        ConformanceCase("reads while batches are applied see whole records and never go back") { store in
            let keys = try (0..<8).map { try Key("{t}\($0)") }
            let backend = store.backend
            let isDone = Atomic<Bool>(false)
            let lastAppliedRound = Atomic<UInt64>(1)
            // Round n writes records with sequence n and a value derived from n, so a mix of two rounds' records fails
            // its checksum.
            @Sendable func batch(_ round: UInt64) -> [StorageOperation] {
                keys.map { key in
                    let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: round)
                    let value = [UInt8](repeating: UInt8(round & 0xFF), count: Int(round * 37 % 5000))
                    return .put(
                        key.partition, key, Record(key: key, version: version, value: round % 7 == 3 ? nil : value))
                }
            }
            try backend.apply(batch(1))
            var threadBodies: [@Sendable () throws -> Void] = [
                {
                    defer { isDone.store(true, ordering: .releasing) }
                    for round in 2...60 as ClosedRange<UInt64> {
                        try backend.apply(batch(round))
                        lastAppliedRound.store(round, ordering: .releasing)
                    }
                }
            ]
            for _ in 0..<3 {
                threadBodies.append {
                    while !isDone.load(ordering: .acquiring) {
                        try checkReadsAreCurrent(backend, keys) { lastAppliedRound.load(ordering: .acquiring) }
                    }
                }
            }
            try Threads.run(threadBodies)
            for key in keys {
                try store.expectEqual(store.read(key)?.version.sequence, 60, "the last version of \(key)")
            }
        },
        ConformanceCase("calls that run while the store is closed end or say so") { store in
            let key = try Key("k")
            try store.put(key, [1])
            let backend = store.backend
            let isClosed = Atomic<Bool>(false)
            let reader: @Sendable () throws -> Void = {
                do {
                    while !isClosed.load(ordering: .acquiring) { _ = try backend.read(key.partition, key) }
                    _ = try backend.read(key.partition, key)
                } catch let error as StorageError where error.code == .closed {
                    return
                }
                throw ConformanceFailure("a read that started after the store was closed succeeded")
            }
            let closer: @Sendable () throws -> Void = {
                defer { isClosed.store(true, ordering: .releasing) }
                try backend.close()
            }
            try Threads.run([reader, reader, closer])
        },
        ConformanceCase("reads go on while a batch waits for the disk", needs: .worker) { store in
            try ReadsDuringSyncCheck(store).run()
        },
    ]

    /// Checks that reads see the last applied round (batch) or a later round. Each record's sequence is the round that
    /// wrote it.
    ///
    /// A read may see a batch whose `apply` is still running, and a later read may then miss that batch. For example,
    /// an LMDB reader that is preempted as it begins can see a commit before that commit is published, and then see the
    /// previous commit in its next transaction. Only a batch whose `apply` has returned must stay visible.
    /// - Parameter appliedRound: returns the last round whose `apply` has returned.
    private static func checkReadsAreCurrent(_ backend: any StorageBackend, _ keys: [Key], appliedRound: () -> UInt64)
        throws
    {
        func check(_ key: Key, after round: UInt64, _ version: Version?) throws {
            guard let version else { throw ConformanceFailure("\(key) was missing while batches were applied") }
            guard version.sequence >= round else {
                throw ConformanceFailure("\(key) regressed to \(version) after batch \(round) had been applied")
            }
        }
        for key in keys { try check(key, after: appliedRound(), backend.read(key.partition, key)?.version) }
        for key in keys { try check(key, after: appliedRound(), backend.version(key.partition, key)) }
        let round: UInt64 = appliedRound()
        let page = try backend.scan(ScanRequest(partition: keys[0].partition, limit: 100))
        guard page.entries.map(\.key) == keys.sorted() else {
            throw ConformanceFailure("a scan while batches were applied found \(page.entries.map(\.key))")
        }
        for entry in page.entries { try check(entry.key, after: round, entry.record?.version) }
        _ = try backend.statistics()
    }
}
