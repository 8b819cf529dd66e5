import Foundation
import KVTestSupport
import Testing

/// Disks that are full or read-only. Needs mounts, and therefore root on Linux.
@Suite(.enabled("mounting a file system is not allowed here") { try await Mount.isPossible() })
struct DiskTests {
    @Test func `a read-only data directory is rejected with the reason`() async throws {
        var settings = ClusterSettings()
        settings.directories = ["worker1": "disk"]
        try await Cluster.with(settings, starting: false) { cluster in
            try await Mount.with("ro,mode=700", at: "\(cluster.directory)/disk", in: cluster.directory) {
                let result = try await cluster.failing("node", "--name", "worker1", "--config", cluster.configuration)
                #expect(result.status == 1)
                #expect(
                    result.errors.contains("not writable") && result.errors.contains("mount"), "\(result.errors)")
                #expect(result.errors.contains("disk"), "\(result.errors)")
            }
        }
    }

    @Test(arguments: ["sqlite", "lmdb"])
    func `a node with a full disk loses no acknowledged write and recovers when space is freed`(_ backend: String)
        async throws
    {
        var settings = ClusterSettings.all(backend)
        settings.replaceAfter = 3_600_000
        settings.directories = ["worker1": "disk/data"]
        settings.limits = [
            "worker1": #"{"max_value_bytes": 262144, "journal_segment_bytes": 1048576, "disk_reserve_bytes": 0}"#
        ]
        try await Cluster.with(settings, starting: false) { cluster in
            let disk = "\(cluster.directory)/disk"
            try await Mount.with("size=24m,mode=700", at: disk, in: cluster.directory) {
                try await cluster.start()
                let log = WriteLog()
                try await write(200, "before", cluster, log)
                #expect(log.count == 200)
                try fill("\(disk)/filler")
                try await write(400, "full", cluster, log)
                try await eventually("worker1 says that its disk is full") {
                    let health = try await cluster.node("worker1").get("/health").json
                    return health["verdict"].string != "ok" && health["reasons"].strings.joined().contains("full")
                }
                var round = 0
                try await eventually("others lead, so that every key can be written") {
                    round += 1
                    return try await write(50, "led by others \(round)", cluster, log) == 50
                }
                try await log.verify(at: [cluster.node("worker2"), cluster.node("worker3"), cluster.controller])
                try await log.verify(at: [cluster.node("worker1")])

                try FileManager.default.removeItem(atPath: "\(disk)/filler")
                try await eventually("worker1 is well again", within: .seconds(90)) {
                    try await cluster.node("worker1").get("/health").json["verdict"].string == "ok"
                }
                #expect(cluster.process("worker1")?.isRunning == true)
                try await cluster.healthy()
                try await write(50, "after", cluster, log)
                try await log.verify(at: cluster.servers())
                for key in log.keys {
                    try await eventually("\(key) is the same everywhere") { try await cluster.agrees(key) }
                }
                await cluster.destroyAll()
            }
        }
    }

    @Test(
        "a node starts, reads and deletes without free space or inodes, and later recovers",
        arguments: ["file", "sqlite", "lmdb"], ["room", "inodes"])
    func startsOnAFullDisk(_ backend: String, _ lack: String) async throws {
        var settings = ClusterSettings()
        settings.backends = [backend]
        settings.replication = #"{"replicas": 1, "write_quorum": 1, "read_quorum": 1}"#
        settings.directories = ["worker1": "disk/data"]
        settings.limits = ["worker1": #"{"journal_segment_bytes": 2097152, "disk_reserve_bytes": 0}"#]
        try await Cluster.with(settings, starting: false) { cluster in
            let (disk, filler) = ("\(cluster.directory)/disk", "\(cluster.directory)/disk/filler")
            try await Mount.with("size=64m,nr_inodes=2000,mode=700", at: disk, in: cluster.directory) {
                try await cluster.start()
                let server = cluster.node("worker1")
                let keys = (0..<60).map { "key-\($0)" }
                for key in keys { #expect(try await server.put(key, "value of \(key)").status == 200) }
                try await eventually("room is kept for a full disk") {
                    FileManager.default.fileExists(atPath: "\(disk)/data/.kv/ballast/piece-25")
                }
                await cluster.kill("worker1")
                try FileManager.default.createDirectory(atPath: filler, withIntermediateDirectories: false)
                if lack == "room" { try fill("\(filler)/bytes") } else { try takeInodes(filler) }

                // Starts twice, because the second start must not need space that the first one used up.
                for _ in 1...2 {
                    try cluster.start("worker1")
                    try await eventually("the node reads") {
                        try await server.get("/kv/key-59").json["value"].string == "value of key-59"
                    }
                    await cluster.kill("worker1")
                }
                try cluster.start("worker1")
                try await eventually("a key is deleted") { try await server("DELETE", "/kv/key-0").status == 204 }
                for key in keys[1..<40] { #expect(try await server("DELETE", "/kv/\(key)").status == 204, "\(key)") }
                for key in keys[40...] {
                    #expect(try await server.get("/kv/\(key)").json["value"].string == "value of \(key)")
                }
                await cluster.kill("worker1")

                try FileManager.default.removeItem(atPath: filler)
                try cluster.start("worker1")
                try await eventually("there is room again", within: .seconds(30)) {
                    try await server.put("new", "value").status == 200
                }
                for key in keys[..<40] { #expect(try await server.get("/kv/\(key)").status == 404, "\(key)") }
                #expect(try await server.get("/kv/key-40").json["value"].string == "value of key-40")
                await cluster.destroyAll()
            }
        }
    }

    @Test func `a new node on a full disk waits and starts when space is freed`() async throws {
        var settings = ClusterSettings()
        settings.directories = ["worker1": "disk/data"]
        try await Cluster.with(settings, starting: false) { cluster in
            let disk = "\(cluster.directory)/disk"
            try await Mount.with("size=64m,mode=700", at: disk, in: cluster.directory) {
                try fill("\(disk)/filler")
                try cluster.start("controller")
                for node in cluster.nodes { try cluster.start(node) }
                try await eventually("worker1 says that it waits") {
                    cluster.log("worker1").contains("startup paused until space is freed")
                }
                try FileManager.default.removeItem(atPath: "\(disk)/filler")
                try await cluster.healthy()
                await cluster.destroyAll()
            }
        }
    }

    @Test(
        "the controller starts and accepts a drain without free space or inodes",
        arguments: ["file", "sqlite", "lmdb"],
        ["room", "inodes"])
    func controllerStartsOnAFullDisk(_ backend: String, _ lack: String) async throws {
        var settings = ClusterSettings()
        settings.controllerBackend = backend
        settings.directories = ["controller": "disk/data"]
        try await Cluster.with(settings, starting: false) { cluster in
            let (disk, filler) = ("\(cluster.directory)/disk", "\(cluster.directory)/disk/filler")
            try await Mount.with("size=64m,nr_inodes=2000,mode=700", at: disk, in: cluster.directory) {
                try await cluster.start()
                try await eventually("room is kept for a full disk") {
                    FileManager.default.fileExists(atPath: "\(disk)/data/.kv/ballast/piece-25")
                }
                await cluster.kill("controller")
                try FileManager.default.createDirectory(atPath: filler, withIntermediateDirectories: false)
                if lack == "room" { try fill("\(filler)/bytes") } else { try takeInodes(filler) }
                try cluster.start("controller")
                try await eventually("a node is drained") {
                    try await cluster.controller("POST", "/nodes/\(settings.nodes[0])/drain").status == 202
                }
                #expect(try await cluster.controller.get("/health").json["storable"].boolean == true)
                if backend == "file" {
                    try await eventually("the controller says that its disk is full") {
                        try await cluster.controller.get("/health").json["reasons"].strings.joined()
                            .contains("controller's disk is full")
                    }
                }
                try FileManager.default.removeItem(atPath: filler)
                #expect(try await cluster.controller("POST", "/nodes/\(settings.nodes[0])/undrain").status == 202)
                try await cluster.healthy()
                await cluster.destroyAll()
            }
        }
    }

    /// All nodes, or all but one, share a disk that gets nearly full. Writes that need space are rejected early, and
    /// deletes still work.
    @Test(arguments: [0, 1])
    func `a node with a nearly full disk rejects puts, accepts deletes and recovers`(_ nodesWithSpace: Int) async throws
    {
        var settings = ClusterSettings.all("lmdb")
        settings.replaceAfter = 3_600_000
        for node in settings.nodes.dropLast(nodesWithSpace) {
            settings.directories[node] = "disk/\(node)"
            settings.limits[node] = #"{"journal_segment_bytes": 2097152, "disk_reserve_bytes": 67108864}"#
        }
        try await Cluster.with(settings, starting: false) { cluster in
            let disk = "\(cluster.directory)/disk"
            // Large enough for all nodes to create their reserves at the same time.
            try await Mount.with("size=256m,mode=755", at: disk, in: cluster.directory) {
                try await cluster.start()
                let (log, server) = (WriteLog(), cluster.node("worker2"))
                for key in ["one", "two", "three"] { #expect(await log.put(key, "before", to: server) == 200) }
                let filler = "\(disk)/filler"
                try fill(filler)
                // 40 MiB are left, which is enough for all the nodes' background work.
                let length = try FileManager.default.attributesOfItem(atPath: filler)[.size] as? Int
                let file = try FileHandle(forWritingTo: URL(filePath: filler))
                try file.truncate(atOffset: UInt64(try #require(length) - (40 << 20)))
                try file.close()
                for key in ["one", "two", "three", "four"] {
                    try await eventually("\(key) is refused") {
                        let status = await log.put(key, "during", to: server)
                        #expect([200, 507].contains(status), "a write without an outcome keeps readers out")
                        return status == 507
                    }
                }
                try await log.verify(at: [server])
                #expect(try await server("DELETE", "/kv/two").status == 204)
                #expect(try await server.get("/kv/two").status == 404)
                // Each node checks its own disk once a second.
                try await eventually("the node names the setting") {
                    try await server.get("/health").json["reasons"].strings.joined().contains("disk_reserve_bytes")
                }

                try FileManager.default.removeItem(atPath: filler)
                try await eventually("there is room again") { await log.put("four", "after", to: server) == 200 }
                try await cluster.healthy()
                await cluster.destroyAll()
            }
        }
    }

    /// Writes 20 KB values through all nodes. Each write either succeeds, or fails with an explicit outcome. Returns
    /// the number of successes.
    @discardableResult
    private func write(_ count: Int, _ word: String, _ cluster: Cluster, _ log: WriteLog) async throws -> Int {
        let servers = cluster.servers()
        let before = log.count
        try await concurrently(0..<count) { index in
            let (key, value) = ("key-\(index)", "\(word)-\(String(repeating: "x", count: 20_000))")
            log.begin(key, value)
            let response = try await servers[index % servers.count].put(key, value, query: "?timeout=2000")
            let outcome = response.json["outcome"].string
            switch response.status {
            case 200: log.acknowledge(key, value)
            case 503, 507:
                #expect(outcome == "not_applied", "\(response.text)")
                log.notApplied(key, value)
            default: #expect(response.status == 504 && outcome == "unknown", "\(response.text)")
            }
        }
        print("\(word): \(log.count) writes acknowledged so far")
        return log.count - before
    }

    /// Uses up all remaining inodes.
    private func takeInodes(_ directory: String) throws {
        var count = 0
        while FileManager.default.createFile(atPath: "\(directory)/\(count)", contents: nil) { count += 1 }
        try #require(count > 0)
    }

    /// Uses up all remaining space.
    private func fill(_ path: String) throws {
        try #require(FileManager.default.createFile(atPath: path, contents: nil))
        let file = try FileHandle(forWritingTo: URL(filePath: path))
        defer { try? file.close() }
        var chunk = 1 << 20
        while chunk >= 4_096 {
            do {
                try file.write(contentsOf: [UInt8](repeating: 0, count: chunk))
            } catch {
                chunk /= 2
            }
        }
    }
}
