import Foundation
import KVController
import KVDocuments
import KVProtocols
import Testing

@Suite struct BackendDescriptionTests {
    @Test func `the node document follows the latest heartbeat`() async throws {
        var cluster = try await started(3)
        var node = try await cluster.controller.node("worker1")
        #expect(node.backendName == node.backend && node.bytesReusable == nil && node.storageLatency == nil)

        try cluster.change("worker1") {
            $0.adjust = { heartbeat in
                (heartbeat.backend, heartbeat.backendName) = ("plugin", String(repeating: "x", count: 1_000))
                heartbeat.bytesReusable = .max
                heartbeat.latency = LatencyReport(milliseconds: 5_000)
                heartbeat.latency?.commit = .init(count: 1, p50: 2, p99: 3)
                heartbeat.latency?.journalSync = .init(count: 4, p50: 5, p99: 6)
                heartbeat.latency?.committedOperations = 7
            }
        }
        try await cluster.run(500)
        node = try await cluster.controller.node("worker1")
        #expect(node.backend == "plugin" && node.backendName == String(repeating: "x", count: 64))
        #expect(node.bytesReusable == 4_096)
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        #expect(
            String(decoding: try encoder.encode(node.storageLatency), as: UTF8.self) == """
                {"commit":{"count":1,"p50_ns":2,"p99_ns":3},"committed_operations":7,\
                "journal_sync":{"count":4,"p50_ns":5,"p99_ns":6},"window_ms":5000}
                """)

        try cluster.stop("worker1")
        try await cluster.run(4_000)
        node = try await cluster.controller.node("worker1")
        #expect(node.state == .down && node.storageLatency == nil && node.bytesReusable == 4_096)
    }
}
