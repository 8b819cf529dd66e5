import Testing

@testable import KVConfiguration

@Suite struct EmbeddedControllerTests {
    private func text(controller: String = "", node: String = #""control_listen": "0.0.0.0:8000","#) -> String {
        """
        {"cluster": {"name": "demo", "allow_insecure_network": true}, "controller": {\(controller) "embedded": true},
         "nodes": [{\(node) "name": "a", "listen": "a.example:8001", "peer_listen": "a.example:9001",
                    "backend": {"type": "lmdb", "path": "a"}}]}
        """
    }

    @Test func `a wildcard control port advertises the node's host`() throws {
        let cluster = try Fixture.load(text(), Overrides(environment: ["KV_LOG_LEVEL": "debug"]))
        #expect(cluster.controller == nil)
        #expect(cluster.consoleURLs == ["http://a.example:8000"])
        #expect(try Fixture.load(cluster.json) == cluster)
    }

    @Test(arguments: ["", #""control_listen": "a.example:9001","#])
    func `every node needs a control port of its own`(node: String) {
        #expect(Fixture.problems(text(node: node)).map(\.path) == ["$.nodes[0].control_listen"])
    }

    @Test func `settings of a separate controller are rejected`() {
        #expect(Fixture.problems(text(controller: #""listen": "a:1","#)).map(\.path) == ["$.controller.listen"])
    }
}
