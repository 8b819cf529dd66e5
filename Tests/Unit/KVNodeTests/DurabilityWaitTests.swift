import Foundation
import KVMemoryBackend
import KVProtocols
import KVReplication
import KVStorage
import KVTestSupport
import KVPeers
import Logging
import Synchronization
import Testing

@testable import KVNode

/// Waiting for the disk, which may be full for hours.
@Suite struct DurabilityWaitTests {
    private struct NoLinks: PeerLinks {
        func send(_ messages: [PeerMessage], to node: NodeID) {}
    }

    private final class Responses: Sendable {
        let all = Mutex<[Bool]>([])
    }

    /// Collects the log messages.
    private struct Lines: LogHandler {
        final class Kept: Sendable {
            let all = Mutex<[String]>([])
        }

        let kept: Kept
        var metadata: Logger.Metadata = [:]
        var logLevel: Logger.Level = .notice

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) {
            kept.all.withLock { $0.append("\(event.message)") }
        }
    }

    /// Nothing becomes durable in `body`, because the core gets the journal's results only if the test passes them on.
    private func withCore(
        logger: Logger = Logger(label: "a") { _ in SwiftLogNoOpLogHandler() },
        _ body: (NodeCore, NodeStorage) async throws -> Void
    ) async throws {
        let directory = FileManager.default.temporaryDirectory.appending(path: "kv-wait-\(UUID().uuidString)")
        try FileManager.default.createDirectory(
            at: directory, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        defer { try? FileManager.default.removeItem(at: directory) }
        let backend = try MemoryBackend.factory.open(
            BackendContext(path: directory.path, partitions: 1, options: ["allow_volatile": .boolean(true)]))
        let storage = try NodeStorage(
            directory: DataDirectory(path: directory.path, backendType: "memory"), backend: backend, partitions: 1,
            settings: NodeStorage.Settings(seed: 1), notify: { _ in })
        let core = NodeCore(
            settings: NodeSettings(
                name: "a", clusterName: "test", policy: .standard, partitions: 1, address: "", peerAddress: "",
                zone: "",
                backend: "memory", version: "test"),
            storage: storage,
            stored: .init(identity: NodeIdentity(cluster: 0, node: NodeID(0), name: "a", incarnation: 1, boot: 1)),
            links: NoLinks(), logger: logger)
        storage.saveNodeMetadata("something", [1])
        try await body(core, storage)
        try storage.stop()
    }

    @Test func `durability waiters are released when the node stops`() async throws {
        try await withCore { core, _ in
            let responses = Responses()
            core.turn([.whenDurable { isDurable in responses.all.withLock { $0.append(isDurable) } }])
            #expect(responses.all.withLock { $0 } == [])
            core.turn([.cancelDurabilityWaits])
            #expect(responses.all.withLock { $0 } == [false])
            core.turn([.whenDurable { isDurable in responses.all.withLock { $0.append(isDurable) } }])
            #expect(responses.all.withLock { $0 } == [false, false])
        }
    }

    @Test func `a stalled disk sync and its recovery are logged`() async throws {
        let lines = Lines.Kept()
        try await withCore(logger: Logger(label: "a") { _ in Lines(kept: lines) }) { core, storage in
            try await eventually("the log tells of the disk") {
                core.turn([])
                return lines.all.withLock { $0.contains { $0.hasPrefix("journal sync stalled") } }
            }
            core.turn([.storage(.durable(storage.appendedPosition))])
            try await eventually("the log tells of its end") {
                core.turn([])
                return lines.all.withLock { $0.last == "journal sync resumed" }
            }
            #expect(lines.all.withLock { $0.count } == 2)
        }
    }
}
