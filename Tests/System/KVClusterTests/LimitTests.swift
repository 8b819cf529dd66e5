import Foundation
import KVTestSupport
import Testing

private let prlimit = "/usr/bin/prlimit"

/// The operating system's per-process limits are reached, and then raised while the process runs.
@Suite(.needsFullRun, .enabled(if: FileManager.default.isExecutableFile(atPath: prlimit), "install util-linux"))
struct LimitTests {
    @Test(arguments: ["file", "sqlite", "lmdb"])
    func `a node rejects writes at the file size limit and recovers when it is lifted`(_ backend: String) async throws {
        var settings = ClusterSettings()
        settings.backends = [backend]
        settings.replication = #"{"replicas": 1, "write_quorum": 1, "read_quorum": 1}"#
        try await Cluster.with(settings) { cluster in
            let server = cluster.node("worker1")
            try await limit("worker1", of: cluster, to: "1048576")
            let value = String(repeating: "x", count: 20_000)
            var written: [String] = []
            try await eventually("a write is refused") {
                let key = "key-\(written.count)"
                let status = try await server.put(key, value).status
                if status == 200 { written.append(key) }
                return status == 507
            }
            try await limit("worker1", of: cluster, to: "unlimited")
            try await eventually("it goes on by itself", within: .seconds(60)) {
                try await server.put("afterwards", value).status == 200
            }
            for key in written { #expect(try await server.get("/kv/\(key)").json["value"].string == value, "\(key)") }
        }
    }

    /// Sets only the soft limit, so that it can be raised again.
    private func limit(_ node: String, of cluster: Cluster, to bytes: String) async throws {
        let process = try #require(cluster.process(node))
        let tool = try TestProcess(
            prlimit, ["--pid", "\(process.id)", "--fsize=\(bytes):"], log: "\(cluster.directory)/prlimit")
        #expect(await tool.ending == 0)
    }
}
