import Foundation
import KVClient
import KVProtocols
import KVStore
import KVTestSupport
import Testing

@Suite struct CompositionTests {
    private func problem(_ make: () throws -> StoreNode) throws -> String {
        try #require(throws: StoreNode.Failure.self) { try make() }.description
    }

    @Test func `arguments are validated like a configuration file, and each error names its argument`() throws {
        let data = StoreNode.Backend.lmdb("data")
        let cases: [(start: String, part: String, make: () throws -> StoreNode)] = [
            ("members[0]", "1 to 63 characters", { try StoreNode("No Name", backend: data) }),
            (
                "members[0]", "port from 1 to 65535",
                { try StoreNode("a", backend: data, members: [.init("a", port: 0)]) }
            ),
            ("members[1]", "already used", { try StoreNode("a", backend: data, members: [.init("a"), .init("b")]) }),
            (
                "members[0]", "without TLS",
                { try StoreNode("a", backend: data, members: [.init("a", host: "10.0.0.1")]) }
            ),
            (
                #"settings["cluster.name.x"]"#, "found an object",
                { try StoreNode(backend: data, settings: ["cluster.name.x": 1]) }
            ),
            ("members is empty", "omit", { try StoreNode(backend: data, members: []) }),
            ("listenHost", "set securityDirectory", { try StoreNode(backend: data, listenHost: "0.0.0.0") }),
            ("backend", #"did you mean "lmdb""#, { try StoreNode(backend: .init(type: "lmbd", path: "data")) }),
            ("backend", "unknown key", { try StoreNode(backend: .lmdb("data", options: ["speed": 11])) }),
            ("backend", "directory path", { try StoreNode(backend: .lmdb("")) }),
            (
                #"settings["cluster.partitions"]"#, "power of two",
                { try StoreNode(backend: data, settings: ["cluster.partitions": 3]) }
            ),
            (
                #"settings["limits.max_value"]"#, "max_value_bytes",
                { try StoreNode(backend: data, settings: ["limits.max_value": 1]) }
            ),
            (#"settings["log.level"]"#, "logger", { try StoreNode(backend: data, settings: ["log.level": "debug"]) }),
            ("the cluster has no node", ": b", { try StoreNode("a", backend: data, members: [.init("b")]) }),
            (
                "two backends", "lmdb",
                {
                    try StoreNode(
                        backend: .init(
                            BackendFactory(type: "lmdb", summary: "") { _ throws(StorageError) in
                                throw StorageError(.io, "")
                            }, path: "data"))
                }
            ),
        ]
        for (start, part, make) in cases {
            let text = try problem(make)
            #expect(text.hasPrefix(start) && text.contains(part), "\(text)")
        }
    }

    @Test func `the JSON form is a valid file with the same settings`() throws {
        let members: [StoreNode.Member] = [
            .init("a", host: "fd00::1", redisPort: 6379, zone: "east"), .init("b", host: "db.example.com"),
        ]
        let node = try StoreNode(
            "a", backend: .sqlite("data/"), policy: ReplicationPolicy(replicas: 2, write: 2, read: 1), members: members,
            listenHost: "::", securityDirectory: "/etc/app", settings: ["redis.database": "jobs", "weight": 50])
        let directory = try TestDirectory()
        try node.configurationJSON.write(toFile: "\(directory.path)/cluster.json", atomically: true, encoding: .utf8)
        #expect(
            try StoreNode("b", configurationFile: "\(directory.path)/cluster.json").configurationJSON
                == node.configurationJSON)
        let compact = node.configurationJSON.filter { !$0.isWhitespace }
        for part in [
            #""replicas":2,"write_quorum":2,"read_quorum":1"#,
            #""peer_advertise":"[fd00::1]:9001","peer_listen":"[::]:9001""#,
            #""redis":[{"advertise":"[fd00::1]:6379","listen":"[::]:6379","database":"jobs"}]"#, #""weight":50"#,
            #""zone":"east""#, #""security_folder":"/etc/app""#,
            #""path":"\#(FileManager.default.currentDirectoryPath)/data""#,
        ] {
            #expect(compact.contains(part), "\(part) is not in \(compact)")
        }
        #expect(
            try problem { try StoreNode("a", configurationFile: "\(directory.path)/none") }.contains(
                "cannot read the file"))
    }

    @Test func `settings accept text, which becomes a number or a Boolean only where one is needed`() throws {
        let environment: [String: String] = [
            "cluster.name": "2027", "zone": "true", "cluster.partitions": "8", "cluster.verify_reads": "true",
            "cluster.allow_insecure_network": "1", "limits.memory_bytes": "536870912", "cluster.heartbeat_ms": "1s",
        ]
        let typed: [String: OptionValue] = [
            "cluster.name": "2027", "zone": "true", "cluster.partitions": 8, "cluster.verify_reads": true,
            "cluster.allow_insecure_network": true, "limits.memory_bytes": 536_870_912, "cluster.heartbeat_ms": "1s",
        ]
        let data = StoreNode.Backend.lmdb("data")
        #expect(
            try StoreNode(backend: data, settings: environment).configurationJSON
                == StoreNode(backend: data, settings: typed).configurationJSON)
        for (name, text, part) in [
            ("cluster.partitions", "3", "power of two"), ("cluster.partitions", "many", "expected an integer"),
            ("cluster.verify_reads", "maybe", "true or false"),
        ] {
            #expect(try problem { try StoreNode(backend: data, settings: [name: text]) }.contains(part))
        }
        #expect(try StoreNode(backend: data, settings: [:]).name == "node1")
    }

    @Test func `a changed backend type converts the data`() async throws {
        let site = try Site()
        try await site.node(backend: .file(site.path)).withStore { _ = try await $0.put("key", "value") }
        let value = try await site.node(backend: .sqlite(site.path)).withStore { store in
            try await eventually { site.log.lines.contains("node1: backend change finished") }
            return try await store.get("key", as: String.self)
        }
        #expect(value == "value")
    }
}
