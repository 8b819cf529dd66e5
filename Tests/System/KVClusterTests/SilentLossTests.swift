import Foundation
import KVTestSupport
import Testing

/// A record or metadata vanishes from the backend of a stopped node, which then finds no error in the remaining data.
@Suite(.needsFullRun) struct SilentLossTests {
    private func settings(nodes: Int) -> ClusterSettings {
        var settings = ClusterSettings.withoutMoves
        settings.backends = [String](repeating: "file", count: nodes)
        settings.partitions = 1
        return settings
    }

    /// Returns the data directory of the stopped worker1.
    private func fillAndStop(_ cluster: Cluster) async throws -> String {
        let directory = "\(cluster.directory)/data/worker1"
        for key in ["lost", "kept"] {
            #expect(try await cluster.node("worker1").put(key, "value").status == 200)
            try await eventually("it is flushed") { FileManager.default.fileExists(atPath: "\(directory)/\(key)") }
        }
        #expect(await cluster.stop("worker1") == 0)
        return directory
    }

    @Test(arguments: [2, 3]) func `a replica is rebuilt from its peers`(nodes: Int) async throws {
        try await Cluster.with(settings(nodes: nodes)) { cluster in
            let file = try await fillAndStop(cluster) + "/lost"
            try FileManager.default.removeItem(atPath: file)
            try cluster.start("worker1")
            try await eventually("the record is back") {
                let status = try await cluster.node("worker2").get("/kv/lost").status
                #expect(status != 404)
                return FileManager.default.contents(atPath: file) == Data("value".utf8)
            }
            try await cluster.healthy()
            #expect(try await cluster.node("worker1").get("/metrics").text.contains("kv_quarantines_total 1"))
        }
    }

    @Test func `a single node serves what it can verify until the loss is accepted`() async throws {
        try await Cluster.with(settings(nodes: 1)) { cluster in
            let node = cluster.node("worker1")
            try FileManager.default.removeItem(atPath: try await fillAndStop(cluster) + "/lost")
            try cluster.start("worker1")
            try await eventually("the controller reports it") {
                try await cluster.controller.get("/health").text.contains("replica_quarantined")
            }
            #expect(try await node.get("/kv/lost").status == 503)
            #expect(try await node.get("/kv/kept").status == 200)
            _ = try await cluster.command("recover", "--yes", "--accept-loss")
            try await cluster.healthy()
            #expect(try await node.get("/kv/lost").status == 404)
            #expect(try await node.get("/kv/kept").status == 200)
        }
    }
}
