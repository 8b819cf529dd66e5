import Foundation
import Glibc
import KVTestSupport
import Testing

/// `kv up`: a whole cluster from one command.
@Suite(.needsFullRun) struct UpTests {
    @Test func `kv up starts all processes, restarts crashed ones, and stops cleanly without data loss`() async throws {
        try await Cluster.with(starting: false) { cluster in
            let up = try start(cluster)
            do {
                try await runs(cluster, up)
                try await startsWhatDied(cluster, up)
                try await rejectsASecond(cluster)
                #expect(try await cluster.controller.get("/kv/kept").json["value"].string == "value")
                try await stops(cluster, up)
            } catch {
                Issue.record("kv up said:\n\(up.errors)")
                _ = await up.stop(SIGTERM)
                throw error
            }
            let again = try start(cluster)
            defer { again.signal(SIGTERM) }
            try await cluster.healthy()
            #expect(try await cluster.node("worker3").get("/kv/kept").json["value"].string == "value")
            #expect(again.errors.contains("/data/worker1 (has data)"), "\(again.errors)")
            #expect(await again.stop(SIGTERM) == 0)
        }
    }

    @Test func `kv up exits with the reason when a process can't start`() async throws {
        try await Cluster.with(starting: false) { cluster in
            let holder = try #require(HeldPort(cluster.addresses.listen[2]))
            defer { holder.close() }
            let result = try await run(
                cluster.executable, ["up", "--config", cluster.configuration], log: "\(cluster.directory)/up",
                directory: cluster.directory)
            #expect(result.status == 1)
            #expect(result.errors.contains("127.0.0.1:\(cluster.addresses.listen[2]) is in use"))
            #expect(result.errors.contains("worker3"))
            for directory in cluster.nodes {
                #expect(running(cluster, directory) == nil, "\(directory) was left running")
            }
        }
    }

    @Test func `kv up starts nothing on another cluster's ports, and stops all if one process fails`() async throws {
        try await Cluster.with(starting: false) { cluster in
            let holder = try #require(HeldPort(cluster.addresses.controller))
            let taken = try await cluster.failing("up", "--config", cluster.configuration)
            holder.close()
            #expect(taken.status == 1 && taken.errors.hasPrefix("kv: cannot start controller: "), "\(taken.errors)")

            try FileManager.default.createDirectory(
                atPath: "\(cluster.directory)/data/worker3", withIntermediateDirectories: true,
                attributes: [.posixPermissions: 0o755])
            let open = try await cluster.failing("up", "--config", cluster.configuration)
            #expect(open.status == 1 && open.errors.contains("accessible to other users"), "\(open.errors)")
            for directory in cluster.nodes {
                #expect(running(cluster, directory) == nil, "\(directory) was left running")
            }
        }
    }

    private func start(_ cluster: Cluster) throws -> TestProcess {
        try TestProcess(
            cluster.executable, ["up", "--config", cluster.configuration], log: "\(cluster.directory)/up",
            directory: cluster.directory)
    }

    private func runs(_ cluster: Cluster, _ up: TestProcess) async throws {
        let address = "http://127.0.0.1:\(cluster.addresses.controller)"
        try await eventually("the address of the web page is shown") {
            try #require(up.isRunning)
            return (up.output + up.errors).contains("open \(address)")
        }
        try await cluster.healthy()
        #expect(up.errors.contains("creating a new, empty cluster in /"), "\(up.errors)")
        let page = try await cluster.controller.get("/")
        #expect(page.status == 200)
        #expect(page.headers["content-type"]?.hasPrefix("text/html") == true)
        #expect(try await cluster.node("worker1").put("kept", "value").status == 200)
    }

    private func startsWhatDied(_ cluster: Cluster, _ up: TestProcess) async throws {
        for name in ["worker2", "controller"] {
            let process = try #require(running(cluster, name))
            #expect(kill(process, SIGKILL) == 0)
            try await eventually("\(name) is started again") {
                let other = running(cluster, name)
                return other != nil && other != process
            }
            #expect(up.errors.contains("\(name) "))
            try await cluster.healthy()
        }
    }

    private func rejectsASecond(_ cluster: Cluster) async throws {
        let second = try await cluster.failing("up", "--config", cluster.configuration)
        #expect(second.status == 1)
        #expect(second.errors.contains("this cluster is already running"), "\(second.errors)")
    }

    private func stops(_ cluster: Cluster, _ up: TestProcess) async throws {
        let processes = (cluster.nodes + ["controller"]).compactMap { running(cluster, $0) }
        #expect(processes.count == 5)
        #expect(await up.stop(SIGINT) == 0)
        for process in processes { #expect(kill(process, 0) != 0, "process \(process) is left") }
        #expect(up.errors.contains("is stopped"))
        #expect(!up.errors.contains("did not stop cleanly"), "\(up.errors)")
    }

    /// The process that has this data directory open, according to its lock file.
    private func running(_ cluster: Cluster, _ name: String) -> pid_t? {
        let lock = "\(cluster.directory)/data/\(name)/.kv/lock"
        guard let data = FileManager.default.contents(atPath: lock) else { return nil }
        let text = String(decoding: data, as: UTF8.self)
        guard let process = pid_t(text.trimmingCharacters(in: .whitespacesAndNewlines)) else { return nil }
        return kill(process, 0) == 0 ? process : nil
    }
}
