import Foundation
import KVClient
import KVProtocols
import KVStoreTesting
import KVTestSupport
import KVTransfer
import Logging
import ServiceLifecycle
import Testing
import UnixSignals

/// The examples of docs/library.md are compiled here, except the first, which is a program in `Examples`.
@Suite struct PageTests {
    @Test func survivesAFailover() async throws {
        try await withTestCluster(nodes: 3) { cluster in
            try await cluster.nodes[0].store.put("key", "value")
            try await cluster.stop(0)
            #expect(try await cluster.nodes[1].store.get("key", as: String.self) == "value")
            try await cluster.start(0)
        }
    }

    /// Only compiled, because its addresses belong to other machines.
    private func serve(name: String, server: any Service, logger: Logger) async throws {
        let members: [StoreNode.Member] = [
            .init("app1", host: "10.0.0.1"), .init("app2", host: "10.0.0.2"), .init("app3", host: "10.0.0.3"),
        ]
        let node = try StoreNode(
            name, backend: .lmdb("/var/lib/app/store"), policy: .standard, members: members,
            securityDirectory: "/etc/app/security", logger: logger)
        if CommandLine.arguments.contains("--bootstrap") { try node.bootstrap() }
        try await ServiceGroup(services: [node, server], gracefulShutdownSignals: [.sigterm], logger: logger).run()
    }

    /// Only compiled. `library-deployments` runs the same code in the example service.
    private func lead(
        node: StoreNode?, members: [StoreNode.Member], runDueJobs: @escaping @Sendable (Version) async throws -> Void
    ) throws -> LeaderElection {
        let store = try node?.store ?? StoreClient(members.map { "\($0.host):\($0.port)" })
        let election = LeaderElection("scheduler", store: store) { lock in
            while true {
                try await runDueJobs(lock.token)
                try await Task.sleep(for: .seconds(1))
            }
        }
        return election
    }

    /// Only compiled. `SnapshotTests` runs these calls.
    private func backUp(store: StoreClient) async throws {
        try await store.saveSnapshot(to: "/backups/monday.kvsnap")
        try await store.restoreSnapshot(from: "/backups/monday.kvsnap", mode: .replace)
    }

    @Test func `the examples in the library documentation match this code`() throws {
        let page = try String(contentsOf: Repository.root.appending(path: "docs/library.md"), encoding: .utf8)
        let code = try String(contentsOfFile: #filePath, encoding: .utf8).filter { !$0.isWhitespace }
        let examples = page.components(separatedBy: "```swift\n").dropFirst(2).map {
            $0.components(separatedBy: "```")[0]
        }
        #expect(examples.count == 5)
        for example in examples { #expect(code.contains(example.filter { !$0.isWhitespace }), "\(example)") }
    }
}
