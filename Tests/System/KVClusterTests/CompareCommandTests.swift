import Foundation
import KVTestSupport
import Testing

/// `kv backend compare` as a user runs it.
@Suite(.needsFullRun) struct CompareCommandTests {
    private static let quick = ["--rounds", "3", "--duration", "1ms"]
    private let logs: TestDirectory
    private let disk: TestDirectory

    init() throws {
        logs = try TestDirectory()
        disk = try TestDirectory()
        try Data("mine".utf8).write(to: URL(filePath: disk.path + "/data"))
    }

    private func kv(_ arguments: [String]) async throws -> CommandResult {
        try await run(Executable.path(), arguments, log: logs.path + "/kv", within: .seconds(600))
    }

    private func compare(_ arguments: [String]) async throws -> CommandResult {
        let result = try await kv(["backend", "compare", "--path", disk.path] + arguments)
        try expectUntouched()
        return result
    }

    private func expectUntouched() throws {
        #expect(try FileManager.default.contentsOfDirectory(atPath: disk.path) == ["data"])
        #expect(try String(contentsOfFile: disk.path + "/data", encoding: .utf8) == "mine")
        #expect(try serverProcesses().isEmpty)
    }

    /// The IDs of the nodes and controllers that this test's comparison has started.
    private func serverProcesses() throws -> [pid_t] {
        try FileManager.default.contentsOfDirectory(atPath: "/proc").compactMap { pid_t($0) }.filter { id in
            // A process can exit at any time.
            let arguments = try? FileHandle(forReadingAtPath: "/proc/\(id)/cmdline")?.readToEnd()
            return String(decoding: arguments ?? Data(), as: UTF8.self).contains("--config\0\(disk.path)/")
        }
    }

    /// Starts a comparison, and returns when its progress includes `text`.
    private func startComparison(of backends: String, until text: String) async throws -> TestProcess {
        let arguments = ["--path", disk.path, "--backends", backends, "--keys", "10", "--rounds", "3"]
        let process = try TestProcess(Executable.path(), ["backend", "compare"] + arguments, log: logs.path + "/kv")
        try await eventually(text, within: .seconds(300)) { process.errors.contains(text) }
        return process
    }

    @Test func `the printed configuration is valid and has the user's options`() async throws {
        let page = logs.path + "/report.html"
        let result = try await compare(
            Self.quick + ["--backends", "lmdb", "--option", "lmdb.map_bytes=8388608", "--keys", "50"]
                + ["--sizes", "4KiB", "--html", page])
        try #require(result.status == 0, "\(result.errors)")
        #expect(result.output.hasPrefix("Only lmdb was measured: with 90% reads, its cluster serves "))
        #expect(result.output.contains("\n50 keys with random values of 4 KiB"))
        #expect(try String(contentsOfFile: page, encoding: .utf8).contains("<svg"))
        let snippet = try #require(result.output.split(separator: "\n").last)
        #expect(snippet.contains(#""options": { "map_bytes": 8388608 }"#))
        let configuration = """
            {"cluster": {"name": "demo"},
             "controller": {"listen": "127.0.0.1:8000", "backend": {"type": "lmdb", "path": "data/controller"}},
             "nodes": [{"name": "worker1", "listen": "127.0.0.1:8001", "peer_listen": "127.0.0.1:9001", \(snippet)}]}
            """
        try Data(configuration.utf8).write(to: URL(filePath: logs.path + "/cluster.json"))
        let check = try await kv(["config", "check", logs.path + "/cluster.json"])
        #expect(check.status == 0, "\(check.errors)")
    }

    @Test func `a snapshot supplies the keys and values`() async throws {
        let file = logs.path + "/snapshot"
        let keys = ["..", "a/../b c", "/", "ü%2F\n", String(repeating: "/é", count: 160)]
        var settings = ClusterSettings.all("lmdb")
        settings.backends = ["lmdb"]
        try await Cluster.with(settings) { cluster in
            #expect(try await cluster.command("snapshot", "save", file).status == 0)
            let empty = try await compare(["--from", file])
            #expect(empty.status == 1 && empty.errors.contains("contains no keys"), "\(empty.errors)")
            for key in keys { #expect(try await cluster.command("put", key, "12345").status == 0) }
            #expect(try await cluster.command("snapshot", "save", file, "--force").status == 0)
        }
        let result = try await compare(Self.quick + ["--from", file, "--backends", "file,sqlite", "-o", "json"])
        try #require(result.status == 0, "\(result.errors)")
        let json = try JSON(Array(result.output.utf8))
        #expect(json["workload"]["keys"].integer == 5)
        #expect(json["workload"]["bytes"].integer == keys.joined().utf8.count + 25)
        #expect(json["backends"].list.map { $0["name"].string } == ["file", "sqlite"])
        for backend in json["backends"].list {
            #expect(backend["rounds"]["cluster_per_second"].list.count == 3)
            #expect(try #require(backend["mean"]["cluster_per_second"].integer) > 0)
        }
        #expect(json["warnings"].strings.contains { $0.contains("only 5 keys") })

        try Data(contentsOf: URL(filePath: file)).dropLast().write(to: URL(filePath: file))
        let truncated = try await compare(["--from", file])
        #expect(truncated.status == 1 && truncated.errors.contains("truncated"), "\(truncated.errors)")
    }

    @Test(arguments: [
        ("--sizes 4KiBs", 64, "such as 100,4KiB"), ("--sizes 17MiB", 64, "0 to 16MiB"),
        ("--reads 101%", 64, "0 to 100"),
        ("--rounds 2", 64, "3 to 99"), ("--option map_bytes=1", 64, "backend.name=value"),
        ("--backends lmdb,lmdb", 64, "duplicates"), ("--from a --sizes 1", 64, "not both"),
        ("--backends memory", 1, "does not keep its data"), ("--backends lmdb --option lmdb.cache=1", 1, "cache"),
        ("--backends , --plugin ./libkv_absent.so", 1, "cannot measure absent"), ("--html absent/a", 1, "cannot write"),
    ])
    func `bad input is rejected before the load`(arguments: String, status: Int, message: String) async throws {
        let result = try await compare(["--keys", "10"] + arguments.split(separator: " ").map(String.init))
        #expect(result.status == status && result.errors.contains(message), "\(result.errors)")
        #expect(result.output.isEmpty && !result.errors.contains("[1/4]"))
    }

    @Test func `only a plugin that passes the durability check is recommended`() async throws {
        let library = try await FlawedPlugin.compile(in: logs)
        let volatile = try await FlawedPlugin.compile(in: logs, name: "volatile", flags: ["-DVOLATILE"])
        // The first copy of the library is called flawed, and has no fault.
        let faults = ["no sync", "untraceable", "crash"].enumerated().flatMap { index, fault in
            ["--plugin", library, "--option", "flawed-\(index + 2).fault=\(fault)"]
        }
        let result = try await compare(
            Self.quick + ["--backends", ",", "--keys", "20", "-o", "json", "--plugin", library] + faults
                + ["--plugin", volatile])
        try #require(result.status == 0, "\(result.errors)")
        let json = try JSON(Array(result.output.utf8))
        let backends = json["backends"].list
        let statuses = backends.map { $0["durability"]["status"].string }
        #expect(statuses == ["passed", "failed", "not_checked", "failed", "not_durable"], "\(result.errors)")
        #expect(backends.map { $0["median"]["writes_per_second"] != .null } == [true, true, true, false, false])
        #expect(backends.map { $0["mean"]["cluster_per_second"] != .null } == [true, false, false, false, false])
        #expect(json["recommended"]["name"].string == "flawed")
        #expect(json["best"]["writes_per_second"].strings == ["flawed"])
        #expect(result.errors.contains("could not run: the trace is incomplete: symbolic links cannot be traced"))
    }

    @Test func `a plugin that never syncs is not recommended even if it is the only backend`() async throws {
        let library = try await FlawedPlugin.compile(in: logs)
        let arguments = ["--backends", ",", "--keys", "20", "--plugin", library, "--option", "flawed.fault=no sync"]
        let result = try await compare(Self.quick + arguments + ["-o", "raw"])
        #expect(result.status == 1 && result.output.isEmpty)
        #expect(result.errors.contains("failed the durability check"), "\(result.errors)")
        #expect(result.errors.contains("kv backend verify --plugin \(library) --option 'fault=no sync'"))
    }

    @Test func `the comparison fails if a plugin never opens`() async throws {
        let library = try await FlawedPlugin.compile(in: logs)
        let arguments = ["--backends", ",", "--plugin", library, "--option", "flawed.fault=never opens"]
        let result = try await compare(Self.quick + arguments)
        #expect(result.status == 1)
        #expect(result.errors.contains("did not open a new store and write to it within 60 s"), "\(result.errors)")
    }

    @Test func `an interrupted comparison removes its files`() async throws {
        let arguments = ["--path", disk.path, "--backends", "lmdb", "--keys", "10", "--duration", "60s"]
        let process = try TestProcess(Executable.path(), ["backend", "compare"] + arguments, log: logs.path + "/kv")
        try await eventually("the rounds begin") { process.errors.contains("[2/4]") }
        #expect(await process.stop(SIGINT) == 130)
        try expectUntouched()
    }

    @Test func `an interrupted comparison stops its running and its paused nodes`() async throws {
        let process = try await startComparison(of: "lmdb,sqlite", until: "warming up")
        #expect(try serverProcesses().count == 8)
        #expect(await process.stop(SIGINT) == 130)
        try expectUntouched()
    }

    @Test func `a server that crashes fails the comparison`() async throws {
        let process = try await startComparison(of: "lmdb", until: "loading the lmdb cluster")
        try await eventually("the nodes start") { try serverProcesses().count == 4 }
        kill(try #require(serverProcesses().last), SIGKILL)
        try await eventually("the comparison fails") { process.errors.contains("cannot measure lmdb in a cluster") }
        try expectUntouched()
    }
}
