import KVNode
import KVProtocols
import KVReplication
import Synchronization
import Testing

@Suite struct PrefixCursorTests {
    @Test func `the cursor of a prefix delete records which pass is in progress`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            // The first pass on full disks, after the key "a"; then the start of the final pass; then an unknown pass.
            #expect(try await http("DELETE", "/keys?all=true&timeout=60000&cursor=AAFh").body.contains("null"))
            #expect(try await http("DELETE", "/keys?all=true&timeout=60000&cursor=AAI").status == 200)
            #expect(try await http("DELETE", "/keys?all=true&timeout=60000&cursor=AAM").body.contains("bad_cursor"))
            let lists = node.script.withLock { $0.lists }
            #expect(lists.map(\.after) == [.of("a"), nil, nil])
            #expect(lists.map(\.acceptsUncommitted) == [true, false, false])
        }
    }
}
