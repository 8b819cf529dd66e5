import Foundation
import KVTestSupport
import Testing

/// A backend becomes unusable while its node runs.
@Suite(.needsFullRun) struct LiveCorruptionTests {
    private func settings(_ backend: String, nodes: Int = 3) -> ClusterSettings {
        var settings = ClusterSettings.withoutMoves
        settings.backends = [String](repeating: backend, count: nodes)
        settings.partitions = 4
        return settings
    }

    private func path(_ name: String, _ cluster: Cluster) -> String { "\(cluster.directory)/data/worker1/\(name)" }

    private func exists(_ name: String, _ cluster: Cluster) -> Bool {
        FileManager.default.fileExists(atPath: path(name, cluster))
    }

    private func fill(_ cluster: Cluster) async -> WriteLog {
        let log = WriteLog()
        for index in 0..<20 { #expect(await log.put("key-\(index)", "kept", to: cluster.node("worker1")) == 200) }
        return log
    }

    private func awaitRebuilds(_ count: Int, _ cluster: Cluster, writing log: WriteLog) async throws {
        try await eventually("worker1 rejoins as a new member") {
            await log.put("during-\(log.count % 20)", "\(log.count)", to: cluster.node("worker2"))
            return try await cluster.events(about: "worker1").count { $0 == "node_replaced" } == count
        }
        try await cluster.healthy()
        #expect(cluster.process("worker1")?.isRunning == true)
        #expect(!exists(".kv/corrupt", cluster))
        try await log.verify(at: [cluster.node("worker1")])
    }

    @Test(arguments: [("lmdb", "data.mdb"), ("sqlite", "kv.sqlite3"), ("file", ".backend-tombstones")])
    func `a node rebuilds each time its files are deleted`(_ backend: String, _ file: String) async throws {
        try await Cluster.with(settings(backend)) { cluster in
            let log = await fill(cluster)
            for incident in 1...2 {
                try FileManager.default.removeItem(atPath: path(file, cluster))
                try await awaitRebuilds(incident, cluster, writing: log)
            }
            #expect(exists(".kv-old-\(backend)-2", cluster))
        }
    }

    @Test func `a corrupt node keeps its data while a peer is down, and stays marked after a crash`() async throws {
        try await Cluster.with(settings("file")) { cluster in
            let log = await fill(cluster)
            await cluster.kill("worker3")
            // Startup recreates this directory, and finds nothing wrong.
            try FileManager.default.removeItem(atPath: path(".backend-tombstones", cluster))
            try await eventually("the finding is recorded") { exists(".kv/corrupt", cluster) }
            await cluster.kill("worker1")
            try cluster.start("worker1")
            try await log.verify(at: [cluster.node("worker1")])
            try await eventually("the controller shows it") {
                try await cluster.controller.get("/nodes").text.contains("the backend is corrupt")
            }
            #expect(!exists(".kv-old-file", cluster))
            try cluster.start("worker3")
            try await awaitRebuilds(1, cluster, writing: log)
        }
    }

    @Test func `a single node keeps serving reads`() async throws {
        try await Cluster.with(settings("lmdb", nodes: 1)) { cluster in
            let log = await fill(cluster)
            try FileManager.default.removeItem(atPath: path("data.mdb", cluster))
            try await eventually("writes are rejected") {
                try await cluster.node("worker1").put("new", "value").status == 503
            }
            try await log.verify(at: cluster.servers())
            #expect(!exists(".kv-old-lmdb", cluster))
        }
    }
}
