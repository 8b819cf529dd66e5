import Testing

@testable import KVConfiguration

@Suite struct RedisConfigurationTests {
    private static let listener = #"[{"listen": "127.0.0.1:6379"}]"#

    @Test func `a node has no listener unless configured`() throws {
        let cluster = try Fixture.load()
        #expect(cluster.nodes[0].redis.isEmpty)
    }

    @Test func `defaults are filled in and printed`() throws {
        let listeners = """
            [{"listen": "127.0.0.1:6379"},
             {"listen": "127.0.0.1:6380", "advertise": "a.example:1", "database": "jobs_2-b", "timeout_ms": 100}]
            """
        let cluster = try Fixture.load(Fixture.changed([("nodes.0.redis", listeners)]))
        let redis = cluster.nodes[0].redis
        #expect(redis.map(\.advertise.description) == ["127.0.0.1:6379", "a.example:1"])
        #expect(redis.map(\.database) == ["redis", "jobs_2-b"])
        #expect(redis.map(\.timeout) == [.milliseconds(1_500), .milliseconds(100)])
        #expect(try Fixture.load(cluster.json) == cluster)
    }

    @Test(arguments: [
        (#"{"listen": "127.0.0.1:6379"}"#, "", "expected an array"),
        ("[7]", "[0]", "expected an object"),
        ("[{}]", "[0].listen", "is missing"),
        (#"[{"listen": "127.0.0.1:6379", "databse": "a"}]"#, "[0].databse", #""database""#),
        (#"[{"listen": "127.0.0.1:6379", "database": "Jobs"}]"#, "[0].database", "1 to 32"),
        (#"[{"listen": "127.0.0.1:6379", "database": ""}]"#, "[0].database", "1 to 32"),
        (#"[{"listen": "127.0.0.1:6379", "database": "123456789012345678901234567890123"}]"#, "[0].database", "32"),
        (#"[{"listen": "127.0.0.1:6379", "timeout_ms": 99}]"#, "[0].timeout_ms", "100 to 60000"),
        (#"[{"listen": "127.0.0.1:6379", "advertise": "0.0.0.0:1"}]"#, "[0].advertise", "wildcard"),
        (#"[{"listen": "10.0.0.1:6379"}]"#, "[0].listen", "without TLS"),
        (#"[{"listen": "127.0.0.1:9001"}]"#, "[0].listen", "already used at $.nodes[0].peer_listen"),
        (#"[{"listen": "127.0.0.1:8001", "advertise": "a.example:1"}]"#, "[0].listen", "already taken"),
        (#"[{"listen": "127.0.0.1:6379"}, {"listen": "localhost:6379"}]"#, "[1].listen", "already used"),
    ])
    func `an invalid listener is reported at its path`(json: String, path: String, message: String) throws {
        let problems = Fixture.problems(try Fixture.changed([("nodes.0.redis", json)]))
        #expect(problems.map(\.path) == ["$.nodes[0].redis" + path])
        #expect(problems.first?.message.contains(message) == true)
    }

    @Test func `a wildcard needs an advertised address`() throws {
        let text = try Fixture.changed([
            ("cluster.allow_insecure_network", "true"), ("nodes.0.redis", #"[{"listen": "0.0.0.0:6379"}]"#),
        ])
        #expect(Fixture.problems(text).map(\.path) == ["$.nodes[0].redis[0].advertise"])
    }

    @Test(arguments: [(16, []), (17, ["$.nodes[0].redis"])])
    func `a node has at most 16 listeners`(count: Int, paths: [String]) throws {
        let listeners = (1...count).map { #"{"listen": "127.0.0.1:\#($0)"}"# }.joined(separator: ",")
        #expect(Fixture.problems(try Fixture.changed([("nodes.0.redis", "[\(listeners)]")])).map(\.path) == paths)
    }

    @Test(arguments: [(65_536, []), (65_535, ["$.nodes[0].limits.max_value_bytes"])])
    func `a listener requires a max_value_bytes of at least 64 KiB`(bytes: Int, paths: [String]) throws {
        let limits = #"{"max_value_bytes": \#(bytes)}"#
        let text = try Fixture.changed([
            ("nodes.0.redis", Self.listener), ("nodes.0.limits", limits), ("nodes.1.limits", limits),
        ])
        #expect(Fixture.problems(text).map(\.path) == paths)
    }

    @Test(arguments: [("{}", 5_000), (#"{"redis_script_timeout_ms": 60000}"#, 60_000)])
    func `the script timeout needs no listener, and joining nodes inherit it`(limits: String, expected: Int) throws {
        let cluster = try Fixture.load(Fixture.changed([("nodes.0.limits", limits)]))
        #expect(cluster.nodes[0].limits.redisScriptTimeout == .milliseconds(expected))
        #expect(try Fixture.load(cluster.json) == cluster)
        #expect(try Self.joined(cluster).redisScriptTimeout == .milliseconds(expected))
    }

    @Test(arguments: [9, 60_001]) func `the script timeout has a range`(milliseconds: Int) throws {
        let text = try Fixture.changed([("nodes.0.limits", #"{"redis_script_timeout_ms": \#(milliseconds)}"#)])
        #expect(Fixture.problems(text).map(\.path) == ["$.nodes[0].limits.redis_script_timeout_ms"])
    }

    @Test(
        arguments: [
            ("{}", 1 << 20, 8 << 20),
            (#"{"max_value_bytes": 1048576}"#, 1 << 20, 1 << 20),
            (#"{"max_value_bytes": 4096}"#, 4_096, 4_096),
            (#"{"max_value_bytes": 67108864}"#, 64 << 20, 8 << 20),
            (#"{"max_value_bytes": 65536, "max_redis_value_bytes": 8388608}"#, 65_536, 8 << 20),
            (#"{"max_redis_value_bytes": 65536}"#, 1 << 20, 65_536),
            (#"{"overlay_bytes": 4194304}"#, 1 << 20, 2 << 20),
        ] as [(String, Int, Int)])
    func `the Redis value limit follows only a configured max_value_bytes`(limits: String, http: Int, redis: Int) throws
    {
        let cluster = try Fixture.load(Fixture.changed([("nodes.0.limits", limits), ("nodes.1.limits", limits)]))
        for found in [cluster.nodes[0].limits, try Self.joined(cluster)] {
            #expect([found.maxValueBytes, found.maxRedisValueBytes] == [http, redis])
        }
        #expect(try Fixture.load(cluster.json) == cluster)
    }

    @Test(arguments: [
        (#"{"max_redis_value_bytes": 8388609}"#, "max_redis_value_bytes"),
        (#"{"max_redis_value_bytes": 65535}"#, "max_redis_value_bytes"),
        (#"{"max_redis_value_bytes": 8388608, "overlay_bytes": 16777215}"#, "overlay_bytes"),
    ])
    func `an unusable Redis value limit is reported`(limits: String, field: String) throws {
        let text = try Fixture.changed([("nodes.0.redis", Self.listener), ("nodes.0.limits", limits)])
        #expect(Fixture.problems(text).map(\.path) == ["$.nodes[0].limits." + field])
    }

    private static func joined(_ cluster: ClusterConfiguration) throws -> LimitsConfiguration {
        var joining = try JoinConfiguration(text: JoinConfiguration.template(of: cluster), source: "template")
        joining.set(nodeField: "name", to: "joined")
        joining.set(nodeField: "listen", to: "127.0.0.1:8009")
        joining.set(nodeField: "peer_listen", to: "127.0.0.1:9009")
        joining.set(dataDirectory: "data/joined", securityDirectory: "security")
        return try Fixture.load(joining.text).nodes[0].limits
    }

    @Test func `overrides change only the first listener`() throws {
        let listeners = #"[{"listen": "127.0.0.1:1", "database": "a"}, {"listen": "127.0.0.1:2"}]"#
        let overrides = Overrides(environment: ["KV_NODE_NAME": "worker1", "KV_NODE_REDIS_LISTEN": "127.0.0.1:3"])
        let redis = try Fixture.load(Fixture.changed([("nodes.0.redis", listeners)]), overrides).nodes[0].redis
        #expect(redis.map(\.listen.port) == [3, 2])
        #expect(redis.map(\.database) == ["a", "redis"])
    }
}
