import KVClient
import KVProtocols
import KVStore
import KVTestSupport
import Logging
import Testing

@Suite struct StartTests {
    @Test func `single nodes open no ports, so several can run together`() async throws {
        let (first, second) = (try Site(), try Site())
        var logger = Logger(label: "test")
        logger.logLevel = .error
        let nodes = try [first, second].map {
            try StoreNode(backend: .lmdb($0.path), settings: ["cluster.partitions": 4], logger: logger)
        }
        try await nodes[0].withStore { one in
            try await nodes[1].withStore { other in
                try await one.put("key", "one")
                #expect(try await other.get("key") == nil)
            }
        }
        #expect(try await nodes[0].withStore { try await $0.get("key", as: String.self) } == "one")
        withExtendedLifetime((first, second)) {}
    }

    @Test func `a waiting node logs the call that creates its cluster`() async throws {
        let site = try Site()
        let node = try site.node(settings: ["cluster.allow_bootstrap": false])
        async let value = node.withStore { try await $0.increment("count") }
        while !site.log.lines.contains(where: { $0.contains("call bootstrap() on the StoreNode node1") }) {
            try #require(await !node.health().isReady)
            try await Task.sleep(for: .milliseconds(50))
        }
        try node.bootstrap()
        #expect(try await value == 1)
        withExtendedLifetime(site) {}
    }

    @Test func `only the first member can create the cluster`() throws {
        let (site, other) = (try Site(), try Site())
        let node = try site.node("b", members: [other.member("a"), site.member("b")])
        #expect { try node.bootstrap() } throws: { "\($0)".contains("call bootstrap() on a") }
    }

    @Test func `no directory is created for a path with a variable`() async throws {
        let site = try Site()
        let node = try site.node(backend: .lmdb(site.path + "/$HOSTNAME"))
        await #expect { try await node.run() } throws: { "\($0)".contains("are not expanded") }
    }
}
