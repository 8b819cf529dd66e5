import KVClient
import KVProtocols
import KVStoreTesting
import KVSystem
import KVTestSupport
import KVTransfer
import Synchronization
import Testing

/// A program saves and restores a snapshot through its own node, and over HTTP.
@Suite struct SnapshotTests {
    private static let settings: [String: OptionValue] = ["cluster.partitions": 4]

    private func contents(of store: StoreClient) async throws -> [Entry] {
        var entries: [Entry] = []
        for try await entry in store.entries("") {
            entries.append(Entry(key: entry.key, value: entry.value, version: .zero, expiresAt: entry.expiresAt))
        }
        return entries
    }

    @Test(arguments: [true, false]) func aSnapshotBringsTheKeysBack(isInProcess: Bool) async throws {
        let directory = try TestDirectory()
        let file: String = directory.path + "/backup.kvsnap"
        try await withTestCluster(nodes: 1, settings: Self.settings) { cluster in
            let store = try (isInProcess ? cluster.nodes[0].store : cluster.store).withTimeout(.seconds(60))
            for index in 0..<20 { try await store.put("key-\(index)", [UInt8(index), 0xFF]) }
            try await store.put("lease", [UInt8](repeating: 7, count: 1 << 20), ttl: .seconds(3_600))
            let saved: [Entry] = try await contents(of: store)

            let events = Mutex<[TransferEvent]>([])
            let summary = try await store.saveSnapshot(to: file) { event in events.locked { $0.append(event) } }
            #expect(summary.keyCount == saved.count)
            #expect(summary.byteCount == saved.reduce(0) { $0 + $1.key.utf8.count + $1.value.count })
            let reported: [TransferEvent] = events.locked { $0 }
            #expect(reported.last == .progressEnded)
            for event in reported.dropLast() {
                guard case .progress(.saving, _, _) = event else { throw UnexpectedEvent(event: event) }
            }
            await #expect(throws: TransferError.self) { try await store.saveSnapshot(to: file) }

            try await store.delete("lease")
            try await store.put("key-1", "wrong")
            let extraVersion: Version = try await store.put("extra", "wrong")
            let changed: [Entry] = try await contents(of: store)
            let rejection = await #expect(throws: TransferError.self) { try await store.restoreSnapshot(from: file) }
            #expect(rejection?.code == .preconditionFailed)
            #expect(try await contents(of: store) == changed)

            #expect(try await store.restoreSnapshot(from: file, mode: .replace).deleted == 1)
            #expect(try await contents(of: store) == saved)
            #expect(try await store.put("extra", "new").ballot > extraVersion.ballot)
        }
    }

    @Test func aNodeRestoresWithinItsOwnLimits() async throws {
        let (source, target) = (try Site(), try Site())
        let file: String = source.directory.path + "/backup.kvsnap"
        try await source.node().withStore { store in
            try await store.put("large", [UInt8](repeating: 1, count: 100_000))
            try await store.put("small", "value")
            try await store.saveSnapshot(to: file)
            await #expect(throws: TransferError.self) { try await store.saveSnapshot(to: source.path + "/backup") }
        }
        try await target.node(settings: ["limits.max_value_bytes": 65_536]).withStore { store in
            await #expect(throws: TransferError.self) { try await store.restoreSnapshot(from: file) }
            #expect(try await store.get("large") == nil)
            try await store.restoreSnapshot(from: file, prefix: "small")
            #expect(try await store.get("small", as: String.self) == "value")
        }
    }

    private struct UnexpectedEvent: Error { let event: TransferEvent }
}
