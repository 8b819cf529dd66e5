import Foundation
import KVTestSupport
import Testing

/// Lost and restored data directories in a running cluster, and the commands that recover from that.
@Suite(.needsFullRun) struct RecoveryTests {
    @Test func `requests continue if the controller loses its directory, and it recovers from the nodes`() async throws
    {
        try await Cluster.with { cluster in
            let log = WriteLog()
            for index in 0..<40 { #expect(await log.put("key-\(index)", "kept", to: cluster.node("worker1")) == 200) }
            await cluster.kill("controller")
            try FileManager.default.removeItem(atPath: "\(cluster.directory)/data/controller")
            try cluster.start("controller")
            try await needsRecovery(cluster)
            for index in 0..<40 { #expect(await log.put("key-\(index)", "again", to: cluster.node("worker2")) == 200) }
            #expect(await log.put("key-0", "passed on", to: cluster.controller) == 200)
            #expect(try await cluster.node("worker1").get("/readyz").status == 200)

            let plan = try await cluster.command("recover")
            #expect(plan.status == 0 && plan.output.contains("kv recover --yes"), "\(plan.output) \(plan.errors)")
            #expect(try await cluster.controller.get("/health").json["recovery_needed"].boolean == true)
            let done = try await cluster.command("recover", "--yes")
            #expect(done.status == 0, "\(done.output) \(done.errors)")
            try await cluster.healthy()
            try await log.verify(at: cluster.servers() + [cluster.controller])

            // It heals as before.
            await cluster.kill("worker4")
            try await cluster.healthy(nodes: 3)
            try await log.verify(at: cluster.servers(without: ["worker4"]))
        }
    }

    @Test func `nodes all restored from old backups serve only after an operator accepts the loss`() async throws {
        var settings = ClusterSettings()
        settings.backends = ["file", "sqlite", "lmdb"]
        try await Cluster.with(settings) { cluster in
            let names = cluster.nodes + ["controller"]
            let (data, copies) = ("\(cluster.directory)/data", "\(cluster.directory)/copies")
            for index in 0..<40 {
                #expect(try await cluster.node("worker1").put("key-\(index)", "evening").status == 200)
            }
            for name in cluster.nodes { #expect(await cluster.stop(name) == 0) }
            try FileManager.default.createDirectory(atPath: copies, withIntermediateDirectories: true)
            for name in cluster.nodes { try await copy("\(data)/\(name)", to: "\(copies)/\(name)") }
            for name in cluster.nodes { try cluster.start(name) }
            try await cluster.healthy()
            for index in 0..<40 {
                #expect(try await cluster.node("worker1").put("key-\(index)", "morning").status == 200)
            }
            // The controller's copy is taken last, so it knows the nodes' positions.
            for name in names { #expect(await cluster.stop(name) == 0) }
            for name in cluster.nodes {
                try FileManager.default.removeItem(atPath: "\(data)/\(name)")
                try await copy("\(copies)/\(name)", to: "\(data)/\(name)")
            }
            for name in names.reversed() { try cluster.start(name) }
            try await needsRecovery(cluster)
            #expect(try await cluster.node("worker1").get("/kv/key-1").status == 503)

            let rejected = try await cluster.command("recover", "--yes")
            #expect(rejected.status == 1 && rejected.errors.contains("--accept-loss"), "\(rejected.errors)")
            let done = try await cluster.command("recover", "--yes", "--accept-loss")
            #expect(done.status == 0, "\(done.output) \(done.errors)")
            try await cluster.healthy()
            for index in 0..<40 {
                #expect(try await cluster.node("worker2").get("/kv/key-\(index)").json["value"].string == "evening")
            }
            #expect(try await cluster.node("worker3").put("key-1", "new").status == 200)
        }
    }

    /// One of several members is restored. It starts from scratch, and the backup's content is kept.
    @Test func `a node restored alone from a backup resyncs from its peers`() async throws {
        try await Cluster.with(.withoutMoves) { cluster in
            let log = WriteLog()
            let data = "\(cluster.directory)/data/worker1"
            for index in 0..<40 { #expect(await log.put("key-\(index)", "old", to: cluster.node("worker2")) == 200) }
            #expect(await cluster.stop("worker1") == 0)
            try await copy(data, to: "\(cluster.directory)/copy")
            try cluster.start("worker1")
            try await cluster.healthy()
            for index in 0..<40 { #expect(await log.put("key-\(index)", "new", to: cluster.node("worker2")) == 200) }
            #expect(await cluster.stop("worker1") == 0)
            try FileManager.default.removeItem(atPath: data)
            try await copy("\(cluster.directory)/copy", to: data)
            try cluster.start("worker1")
            try await eventually("what the copy held is set aside") {
                try FileManager.default.contentsOfDirectory(atPath: data).contains(".kv-old-file")
            }
            try await cluster.healthy()
            try await log.verify(at: [cluster.node("worker1")])
            let kept = try FileManager.default.contentsOfDirectory(atPath: "\(data)/.kv-old-file")
            #expect(kept.contains { $0.hasPrefix("key-") })
            try await eventually("status says where") {
                try await cluster.command("status").output.contains("\(data)/.kv-old-file")
            }
        }
    }

    private func needsRecovery(_ cluster: Cluster) async throws {
        try await eventually("the controller asks for a recovery") {
            let health = try await cluster.controller.get("/health")
            return health.json["recovery_needed"].boolean == true && health.text.contains("kv recover")
        }
    }

    /// Also copies extended attributes, in which the file backend stores versions.
    private func copy(_ source: String, to target: String) async throws {
        let result = try await run("/bin/cp", ["-a", source, target], log: "\(target).log")
        #expect(result.status == 0, "\(result.errors)")
    }
}
