import KVHTTP
import KVProtocols
import KVReplication
import Testing

@Suite struct AcceptListTests {
    @Test(arguments: [
        "gzip", "GZip", "x-gzip", "*", "br,\tgzip\t", ",,gzip,", "gzip;q=0.001", "gzip ; Q=1.000", "*;q=0, gzip",
        "identity;q=0.5, gzip;q=0.5", "br;q=0, gzip",
    ])
    func `gzip is sent if the client accepts it`(_ field: String) { #expect(AcceptList(field).prefersGzip) }

    @Test(arguments: [
        "", ";", "br", "gzipped", "g zip", "gzip;q=0", "gzip;Q=0", "gzip;\tq=0", "gzip;q=0.000\t, br", "gzip;q=0.",
        "*;q=0", "*, gzip;q=0", "gzip, gzip;q=0", "gzip;q=0, gzip", "gzip;q=0.5, identity", "gzip;q=0.5, *", "gzip;q",
        "gzip;q=nan", "gzip;q=-1", "gzip;q=2", "gzip;q=é", "gzip;level=1;q=0", "gzip;q = 0",
    ])
    func `gzip is not sent otherwise`(_ field: String) { #expect(!AcceptList(field).prefersGzip) }

    @Test func `a rejected media type is not sent`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("a", [65])))
            let json = try await http("GET", "/kv/a", ["Accept": "application/octet-stream;q=0, */*"])
            #expect(json.headers["content-type"] == "application/json")
            #expect(try await http("GET", "/kv/a", ["Accept": "Application/Octet-Stream;q=0.5"]).body == "A")
        }
    }
}
