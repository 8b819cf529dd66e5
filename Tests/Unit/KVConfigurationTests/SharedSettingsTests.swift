import Testing

@testable import KVConfiguration

@Suite struct SharedSettingsTests {
    @Test func `nodes inherit the limits that they do not set`() throws {
        let cluster = try Fixture.load(
            Fixture.changed([
                ("cluster.limits", #"{"max_value_bytes": "8MiB", "max_streams": 9, "disk_reserve_bytes": 5}"#),
                ("nodes.1.limits", #"{"max_streams": 32768}"#),
            ]))
        #expect(cluster.nodes.map(\.limits.maxBodyBytes) == [17 << 20, 17 << 20])
        #expect(cluster.nodes.map(\.limits.maxStreams) == [9, 32_768])
        #expect(try Fixture.load(cluster.json) == cluster)

        var joining = try JoinConfiguration(text: JoinConfiguration.template(of: cluster), source: "template")
        for (name, value) in [("name", "new"), ("listen", "127.0.0.1:1"), ("peer_listen", "127.0.0.1:2")] {
            joining.set(nodeField: name, to: value)
        }
        joining.set(dataDirectory: "new", securityDirectory: "")
        #expect(try Fixture.load(joining.text).nodes[0].limits == cluster.nodes[0].limits)
    }

    @Test(arguments: ["0", "\"many\""])
    func `an invalid shared limit is reported once, where it is set`(value: String) throws {
        let text = try Fixture.changed([("cluster.limits", #"{"max_inflight": \#(value)}"#)])
        #expect(Fixture.problems(text).map(\.path) == ["$.cluster.limits.max_inflight"])
    }

    @Test func `origins take the form in which browsers send them`() throws {
        let origins = #"["https://KV.example.com:443/", "http://[::1]:8080", "http://a:443"]"#
        let cluster = try Fixture.load(Fixture.changed([("cluster.allowed_origins", origins)]))
        #expect(cluster.allowedOrigins == ["https://kv.example.com", "http://[::1]:8080", "http://a:443"])
        #expect(cluster.acceptedHosts.contains("kv.example.com"))
        #expect(try Fixture.load(cluster.json) == cluster)
    }

    @Test(arguments: ["*", "https://*.example.com", "example.com", "https://example.com/store", "null"])
    func `an origin has no wildcard or path`(origin: String) throws {
        let text = try Fixture.changed([("cluster.allowed_origins", "[\"\(origin)\"]")])
        #expect(Fixture.problems(text).map(\.path) == ["$.cluster.allowed_origins[0]"])
    }
}
