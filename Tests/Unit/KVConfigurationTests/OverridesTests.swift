import Testing

@testable import KVConfiguration

@Suite struct OverridesTests {
    @Test func `a variable overrides the file, and a flag overrides the variable`() throws {
        var overrides = Overrides(environment: [
            "KV_NODE_NAME": "worker2", "KV_NODE_LISTEN": "127.0.0.1:1111", "KV_NODE_DATA": "/srv/kv",
            "KV_LOG_LEVEL": "debug", "PATH": "/bin",
        ])
        var cluster = try Fixture.load(Fixture.minimal, overrides)
        #expect(cluster.nodes[1].listen.description == "127.0.0.1:1111")
        #expect(cluster.nodes[1].advertise.description == "127.0.0.1:1111")
        #expect(cluster.nodes[1].backend.path == "/srv/kv")
        #expect(cluster.nodes[0].listen.description == "127.0.0.1:8001")
        #expect(cluster.controller?.log.level == .debug)
        #expect(cluster.nodes.allSatisfy { $0.log.level == .debug })

        overrides.set(.nodeListen, to: "127.0.0.1:2222", flag: "--listen")
        cluster = try Fixture.load(Fixture.minimal, overrides)
        #expect(cluster.nodes[1].listen.description == "127.0.0.1:2222")
    }

    @Test func `every override is applied to its setting`() throws {
        let values: [Overrides.Setting: String] = [
            .controllerListen: "127.0.0.1:1", .controllerAdvertise: "127.0.0.1:2",
            .controllerPublicURL: "http://c.example", .controllerBackendType: "sqlite", .controllerData: "c",
            .nodeListen: "0.0.0.0:3", .nodePeerListen: "127.0.0.1:4", .nodeAdvertise: "127.0.0.1:5",
            .nodePeerAdvertise: "127.0.0.1:6", .nodePublicURL: "http://n.example", .nodeZone: "z",
            .nodeBackendType: "file", .nodeData: "n", .logLevel: "trace", .logFormat: "json",
            .allowInsecureNetwork: "yes", .nodeControlListen: "127.0.0.1:7", .nodeControlAdvertise: "127.0.0.1:8",
            .nodeRedisListen: "127.0.0.1:9", .nodeRedisAdvertise: "127.0.0.1:10", .nodeRedisDatabase: "jobs",
        ]
        #expect(values.count == Overrides.Setting.allCases.count)
        var environment = ["KV_NODE_NAME": "worker1", "KV_CONFIG": "other.json"]
        for (setting, text) in values { environment[setting.variable] = text }
        let overrides = Overrides(environment: environment)
        #expect(overrides.file == "other.json")
        let cluster = try Fixture.load(Fixture.minimal, overrides)
        let controller = try #require(cluster.controller)
        let node = cluster.nodes[0]
        #expect([controller.listen.port, controller.advertise.port] == [1, 2])
        #expect(controller.publicURL == "http://c.example")
        #expect([controller.backend.type, controller.backend.path] == ["sqlite", "c"])
        #expect([node.listen, node.peerListen, node.advertise, node.peerAdvertise].map(\.port) == [3, 4, 5, 6])
        #expect([node.control?.listen.port, node.control?.advertise.port] == [7, 8])
        #expect(node.redis.map { "\($0.listen.port) \($0.advertise.port) \($0.database)" } == ["9 10 jobs"])
        #expect(node.publicURL == "http://n.example")
        #expect([node.zone, node.backend.type, node.backend.path] == ["z", "file", "n"])
        #expect(node.log == LogConfiguration(level: .trace, format: .json))
        #expect(cluster.allowInsecureNetwork)
    }

    @Test func `an unknown variable is reported with the most similar name`() throws {
        let problems = Fixture.problems(Fixture.minimal, Overrides(environment: ["KV_NODE_LISTN": "x"]))
        #expect(problems.map(\.origin) == [.override("KV_NODE_LISTN")])
        #expect(problems.first?.message.contains("\"KV_NODE_LISTEN\"") == true)
    }

    @Test func `variables of the caller and of Kubernetes are ignored`() throws {
        let environment = ["KV_URL": "u", "KV_PORT": "tcp://1", "KV_PORT_80_TCP": "x", "KV_SERVICE_HOST": "10.0.0.1"]
        let overrides = Overrides(environment: environment, alsoKnown: ["KV_URL"])
        #expect(Fixture.problems(Fixture.minimal, overrides).isEmpty)
    }

    @Test(arguments: ["KV_CLIENT", "KV_NODE", "KV_KVSTORE_PORT_SERVICE"])
    func `the variables of any Service are ignored, but a mistake that resembles one is not`(service: String) {
        let suffixes = ["_SERVICE_HOST", "_SERVICE_PORT", "_SERVICE_PORT_HTTP", "_PORT", "_PORT_8001_TCP_ADDR"]
        var environment = Dictionary(uniqueKeysWithValues: suffixes.map { (service + $0, "1") })
        #expect(Fixture.problems(Fixture.minimal, Overrides(environment: environment)).isEmpty)
        environment["KV_CONTROLLER_PORT"] = "8000"
        let problems = Fixture.problems(Fixture.minimal, Overrides(environment: environment))
        #expect(problems.map(\.origin) == [.override("KV_CONTROLLER_PORT")])
    }

    @Test func `a node override requires a node name if there are several nodes`() throws {
        let overrides = Overrides(environment: ["KV_NODE_ZONE": "z"])
        let problems = Fixture.problems(Fixture.minimal, overrides)
        #expect(problems.map(\.origin) == [.override("KV_NODE_ZONE")])
        #expect(problems.first?.message.contains("--name") == true)
        let single = try Fixture.load(Fixture.changed([("nodes.1", nil)]), overrides)
        #expect(single.nodes[0].zone == "z")
    }

    @Test func `a node that is not in the file is reported with the most similar name`() {
        var overrides = Overrides()
        overrides.node = "worker3"
        let problems = Fixture.problems(Fixture.minimal, overrides)
        #expect(problems.map(\.path) == ["$.nodes"])
        #expect(problems.first?.message.contains("\"worker1\"") == true)
    }

    @Test func `an invalid value is reported once, with the variable that set it`() {
        let problems = Fixture.problems(Fixture.minimal, Overrides(environment: ["KV_LOG_LEVEL": "loud"]))
        #expect(problems.map(\.origin) == [.override("KV_LOG_LEVEL")])
        let consent = Overrides(environment: ["KV_ALLOW_INSECURE_NETWORK": "maybe"])
        #expect(Fixture.problems(Fixture.minimal, consent).map(\.path) == ["$.cluster.allow_insecure_network"])
        let printed = ConfigurationProblems(source: "f.json", problems: problems).description
        #expect(printed.hasPrefix("KV_LOG_LEVEL: $.controller.log.level: \"loud\" is not one of"))
    }
}
