import Foundation
import KVClient
import KVProtocols
import KVStore
import KVTestSupport
import Logging
import Testing

/// The `kv` command operates a cluster whose nodes run inside another program.
@Suite(.needsFullRun) struct LibraryTests {
    @Test func `TLS, tokens, status, the console and backups work on nodes configured in code`() async throws {
        // These nodes share their threads with the other tests, so they must count among the running clusters.
        await ClusterSlots.shared.take()
        defer { Task { await ClusterSlots.shared.giveBack() } }
        let directory = try TestDirectory()
        let members = ["a", "b", "c"].map {
            StoreNode.Member($0, port: Ports.free(), peerPort: Ports.free(), controlPort: Ports.free())
        }
        var logger = Logger(label: "test")
        logger.logLevel = .error
        let backends: [StoreNode.Backend] = [
            .lmdb("\(directory.path)/a"), .sqlite("\(directory.path)/b"), .file("\(directory.path)/c"),
        ]
        let nodes = try zip(members, backends).map { member, backend in
            try StoreNode(
                member.name, backend: backend, members: members, securityDirectory: "\(directory.path)/security",
                settings: ["cluster.partitions": 8], logger: logger)
        }
        try nodes[0].configurationJSON.write(
            toFile: "\(directory.path)/cluster.json", atomically: true, encoding: .utf8)
        let command = Command(directory: directory.path, port: members[1].controlPort)
        try await command.run("security", "init", "--config", "cluster.json")

        try await withThrowingTaskGroup(of: Void.self) { group in
            for node in nodes { group.addTask { try await node.run() } }
            defer { group.cancelAll() }
            try await operate(command, nodes[2].store)
        }
    }

    private func operate(_ command: Command, _ store: StoreClient) async throws {
        try await eventually("the cluster is healthy") { try await command.run("status", "--wait", "5").contains("ok") }
        try await store.put("app/key", "before")
        try await command.run("snapshot", "save", "backup.kvs")
        var changes = store.watch("app/").makeAsyncIterator()
        #expect(try await changes.next() == .reset)
        try await command.run("put", "app/key", "after")
        guard case .change(let change)? = try await changes.next() else { throw TestFailure(what: "a change") }
        #expect(try change.decoded(as: String.self) == "after")
        try await command.run("snapshot", "restore", "backup.kvs", "--replace", "--yes")
        #expect(try await store.get("app/key", as: String.self) == "before")

        let token = try await command.run("security", "add", "reader", "--permissions", "read")
        let access = try Access(
            token: token.trimmingCharacters(in: .whitespacesAndNewlines),
            authority: "\(command.directory)/security/ca.crt"
        )
        let reader = try StoreClient("127.0.0.1:\(command.port)", access: access)
        try await eventually("the token is known") { try await reader.get("app/key") != nil }
        await #expect { try await reader.put("app/key", "no") } throws: { ($0 as? StoreError)?.kind == .refused }
        let page = try await Transport(access).send(
            .get, "/", to: ServerAddress("https://127.0.0.1:\(command.port)"), within: .seconds(60))
        #expect(page.status == 200 && page.header("content-type").hasPrefix("text/html"))
    }

    private struct Command {
        let directory: String
        let port: Int

        @discardableResult func run(_ arguments: String...) async throws -> String {
            var environment = Executable.environment
            if let token = FileManager.default.contents(atPath: "\(directory)/security/admin.token") {
                environment["KV_TOKEN"] = String(decoding: token, as: UTF8.self).trimmingCharacters(in: .newlines)
                (environment["KV_URL"], environment["KV_CA"]) = ("https://127.0.0.1:\(port)", "security/ca.crt")
            }
            let result = try await KVClusterTests.run(
                Executable.path(), arguments, log: "\(directory)/command", directory: directory,
                environment: environment)
            guard result.status == 0 else { throw TestFailure(what: "kv \(arguments) succeeds: \(result.errors)") }
            return result.output
        }
    }
}
