import Foundation
import KVTestSupport
import Testing

/// Moves data to another backend through its replicas, and to another cluster.
@Suite(.needsFullRun) struct MovingDataTests {
    private func fill(_ cluster: Cluster, _ log: WriteLog, count: Int = 96) async throws {
        let servers = cluster.servers()
        try await concurrently(0..<count) { index in
            #expect(await log.put("key-\(index)", "value \(index)", to: servers[index % servers.count]) == 200)
        }
    }

    private func works(_ cluster: Cluster, _ log: WriteLog, at node: String) async throws {
        try await cluster.healthy()
        for index in 0..<96 {
            try await eventually("key-\(index) is the same everywhere") { try await cluster.agrees("key-\(index)") }
        }
        try await log.verify(at: [cluster.node(node)])
    }

    /// Makes the directory look like that of a backend which this binary does not have.
    private func retireBackend(of node: String, _ cluster: Cluster) throws {
        let marker = "\(cluster.directory)/data/\(node)/.kv/backend"
        let text = try String(contentsOfFile: marker, encoding: .utf8).replacing(/backend \w+/, with: "backend retired")
        try text.write(toFile: marker, atomically: true, encoding: .utf8)
    }

    @Test func `a backend that cannot be converted is rebuilt online from the other replicas`()
        async throws
    {
        try await Cluster.with(.all("file")) { cluster in
            let log = WriteLog()
            try await fill(cluster, log)
            let others = cluster.servers(without: ["worker2"])
            #expect(await cluster.stop("worker2") == 0)
            try retireBackend(of: "worker2", cluster)
            try cluster.setBackend(of: "worker2", type: "lmdb", path: "data/worker2")
            try cluster.start("worker2")
            try await concurrently(0..<96) { index in
                try await eventually("key-\(index) can be written meanwhile") {
                    await log.put("key-\(index)", "newer \(index)", to: others[index % 3], timeout: 500) == 200
                }
            }
            try await eventually("worker2 works with its new backend") {
                let node = try await cluster.controller.get("/nodes/worker2").json
                return node["backend"].string == "lmdb" && node["state"].string == "up"
                    && (node["replicas"].integer ?? 0) > 0
            }
            #expect(try await cluster.events(about: "worker2").contains("node_replaced"))
            try await works(cluster, log, at: "worker2")
            let aside = "\(cluster.directory)/data/worker2/.kv-old-retired"
            #expect(try FileManager.default.contentsOfDirectory(atPath: aside).contains { $0.hasPrefix("key-") })
        }
    }

    /// A node must not discard data that the other replicas do not have.
    @Test func `replacing a backend waits until the other replicas are complete`() async throws {
        try await Cluster.with(.withoutMoves) { cluster in
            let log = WriteLog()
            try await fill(cluster, log)
            await cluster.kill("worker1")
            #expect(await cluster.stop("worker2") == 0)
            try retireBackend(of: "worker2", cluster)
            try cluster.setBackend(of: "worker2", type: "lmdb", path: "data/worker2")
            try cluster.start("worker2")
            try await eventually("worker2 says what it waits for") {
                cluster.log("worker2").contains("worker1, which holds partition")
            }
            let content = try FileManager.default.contentsOfDirectory(atPath: "\(cluster.directory)/data/worker2")
            #expect(content.contains { $0.hasPrefix("key-") })
            #expect(!content.contains(".kv-old-retired"))
            try cluster.start("worker1")
            try await eventually("worker2 works with its new backend") {
                let node = try await cluster.controller.get("/nodes/worker2").json
                return node["backend"].string == "lmdb" && node["state"].string == "up"
            }
            try await works(cluster, log, at: "worker2")
        }
    }

    @Test func `a snapshot is restored into a cluster with a different topology`() async throws {
        let (file, content) = (try TestDirectory(in: TestDirectory.buildDirectory), WriteLog())
        defer { file.remove() }
        let path = "\(file.path)/all.kvsnap"
        var fingerprint = ""
        try await Cluster.with { cluster in
            try await fill(cluster, content)
            #expect(try await cluster.command("put", "binary", "-", input: "\0\u{1}\n").status == 0)
            #expect(try await cluster.command("put", "short", "lived", "--ttl", "3600").status == 0)
            let saved = try await cluster.command("snapshot", "save", path)
            #expect(saved.status == 0 && saved.errors.contains("98 records"), "\(saved.errors)")
            let exists = try await cluster.command("snapshot", "save", path)
            #expect(exists.status == 1 && exists.errors.contains("--force"), "\(exists.errors)")
            let nowhere = try await cluster.failing(
                "snapshot", "restore", "--url", "http://127.0.0.1:1", path)
            #expect(nowhere.status == 1 && nowhere.errors.contains("no response from"), "\(nowhere.errors)")
            let inspected = try await cluster.command("snapshot", "inspect", path, "-o", "json")
            fingerprint = try #require(try JSON(Array(inspected.output.utf8))["content"].string)

            #expect(await cluster.stop("worker1") == 0)
            let directory = try await cluster.command(
                "snapshot", "save", "--data-dir", "data/worker1", path + ".folder")
            #expect(directory.status == 0, "\(directory.errors)")
            let keys = try await cluster.command("snapshot", "inspect", "--keys", path + ".folder")
            #expect(keys.output.contains("key-"), "\(keys.errors)")

            // A node's data can still be saved when it is the only node left.
            for node in ["worker2", "worker3"] { await cluster.kill(node) }
            let last = try await cluster.command("snapshot", "save", "--node", "worker4", path + ".node")
            #expect(last.status == 0 && last.errors.contains(" records, "), "\(last.errors)")
        }
        var other = ClusterSettings()
        (other.backends, other.partitions, other.name) = (["sqlite", "sqlite", "lmdb"], 4, "other")
        try await Cluster.with(other) { cluster in
            #expect(try await cluster.command("put", "key-1", "another value").status == 0)
            let kept = try await cluster.command("snapshot", "restore", "--keep", path)
            #expect(kept.status == 4 && kept.errors.contains("key-1;"), "\(kept.errors)")
            #expect(kept.errors.contains("97 written"), "\(kept.errors)")
            #expect(try await cluster.command("get", "key-1").output == "another value")
            let replaced = try await cluster.command("snapshot", "restore", "--overwrite", path)
            #expect(replaced.status == 0, "\(replaced.errors)")
            let again = try await cluster.command("snapshot", "restore", path)
            #expect(again.status == 0 && again.errors.contains("98 already present"), "\(again.errors)")
            #expect(try await cluster.command("get", "binary").output == "\0\u{1}\n")
            let short = try JSON(Array(try await cluster.command("get", "short", "-o", "json").output.utf8))
            #expect(short["expires_at"].integer != nil)
            let saved = try await cluster.command("snapshot", "save", path + ".again")
            #expect(saved.status == 0 && saved.errors.contains(fingerprint), "\(saved.errors), not \(fingerprint)")
            try await content.verify(at: cluster.servers())
        }
        try Data(contentsOf: URL(filePath: path)).dropLast(3).write(to: URL(filePath: path + ".cut"))
        let cut = try await run(
            Executable.path(), ["snapshot", "inspect", path + ".cut"], log: "\(file.path)/command")
        #expect(cut.status == 1 && cut.errors.contains("is truncated"), "\(cut.errors)")
    }
}
