import Foundation
import KVTestSupport
import Testing

/// Data directories that are corrupted while their node is stopped.
@Suite(.needsFullRun) struct CorruptionTests {
    private func corrupt(_ backend: String, of node: String, in cluster: Cluster) throws {
        let directory = "\(cluster.directory)/data/\(node)"
        // Without these files nothing can be trusted. A node has state only for its own partitions.
        let path =
            switch backend {
            case "sqlite": "\(directory)/kv.sqlite3"
            case "lmdb": "\(directory)/data.mdb"
            default:
                try "\(directory)/.backend-metadata/"
                    + #require(
                        FileManager.default.contentsOfDirectory(atPath: "\(directory)/.backend-metadata")
                            .first { $0.hasPrefix("partition.") && $0.hasSuffix(".state") })
            }
        var bytes = try Data(contentsOf: URL(fileURLWithPath: path))
        // In a database, this overwrites all but its first pages.
        for index in min(3 * 4_096, bytes.count / 2)..<bytes.count { bytes[index] = 0xA5 }
        try bytes.write(to: URL(fileURLWithPath: path))
    }

    @Test(arguments: ["file", "sqlite", "lmdb"])
    func `a node quarantines its corrupt data and resyncs from its peers`(_ backend: String)
        async throws
    {
        var settings = ClusterSettings.all(backend)
        settings.replaceAfter = 3_600_000
        try await Cluster.with(settings) { cluster in
            let log = WriteLog()
            for index in 0..<60 { #expect(await log.put("key-\(index)", "kept", to: cluster.node("worker2")) == 200) }
            #expect(await cluster.stop("worker1") == 0)
            try corrupt(backend, of: "worker1", in: cluster)
            try cluster.start("worker1")
            let data = "\(cluster.directory)/data/worker1"
            try await eventually("the damaged data is set aside") {
                try FileManager.default.contentsOfDirectory(atPath: data).contains(".kv-old-\(backend)")
            }
            try await cluster.healthy()
            try await log.verify(at: [cluster.node("worker1")])
            try await eventually("status says where it is") {
                try await cluster.command("status").output.contains("\(data)/.kv-old-\(backend)")
            }
        }
    }

    @Test func `corrupt data is left in place until the peers are known to have all the data`() async throws {
        var settings = ClusterSettings.withoutMoves
        settings.failAfter = 500
        try await Cluster.with(settings) { cluster in
            let log = WriteLog()
            for index in 0..<40 { #expect(await log.put("key-\(index)", "kept", to: cluster.node("worker2")) == 200) }
            for name in cluster.nodes { #expect(await cluster.stop(name) == 0) }
            try corrupt("file", of: "worker1", in: cluster)
            let data = "\(cluster.directory)/data/worker1"
            let before = try FileManager.default.contentsOfDirectory(atPath: data).sorted()
            let result = try await cluster.failing("node", "--name", "worker1", "--config", cluster.configuration)
            #expect(result.status == 1 && result.errors.contains("fails verification"), "\(result.errors)")
            #expect(try FileManager.default.contentsOfDirectory(atPath: data).sorted() == before)
            for name in cluster.nodes { try cluster.start(name) }
            try await cluster.healthy()
            try await log.verify(at: cluster.servers())
        }
    }

    @Test func `a single node reports corruption and leaves its data unchanged`() async throws {
        var settings = ClusterSettings()
        settings.backends = ["lmdb"]
        try await Cluster.with(settings) { cluster in
            #expect(try await cluster.node("worker1").put("key", "value").status == 200)
            #expect(await cluster.stop("worker1") == 0)
            try corrupt("lmdb", of: "worker1", in: cluster)
            let database = URL(fileURLWithPath: "\(cluster.directory)/data/worker1/data.mdb")
            let before = try Data(contentsOf: database)
            let result = try await cluster.failing("node", "--name", "worker1", "--config", cluster.configuration)
            #expect(result.status == 1 && result.errors.contains("corrupt"), "\(result.errors)")
            #expect(try Data(contentsOf: database) == before)
            await cluster.destroyAll()
        }
    }
}
