import Testing

@testable import KVClient

@Suite struct ServerAddressTests {
    @Test(arguments: [
        ("127.0.0.1:8000", "http://127.0.0.1:8000"), ("http://h:1/", "http://h:1"), ("HTTPS://h:1", "https://h:1"),
        (" http://h:1\r\n", "http://h:1"), ("[::1]:1", "http://[::1]:1"), ("my_host", "http://my_host"),
        ("https://proxy/store/", "https://proxy/store"), ("h:65535", "http://h:65535"),
    ])
    func `common forms of a pasted address are accepted`(_ text: String, _ url: String) throws {
        #expect(try ServerAddress(text).url == url)
    }

    @Test(arguments: [
        "", "http://", "ftp://h:1", "http://a:1,http://b:1", "http://h:1/#/keys", "http://h:1 x", "\"http://h:1\"",
        "'h'", "h:port", "h:0", "h:65536", "[::1]:80001", "h:99999999999999999999",
    ])
    func `the error for an invalid address quotes it`(_ text: String) {
        let error = #expect(throws: StoreError.self) { try ServerAddress(text) }
        #expect(error?.description.contains("\"\(text)\"") == true)
    }

    @Test(arguments: [
        ("localhost:8000", true), ("http://127.0.0.2:1", true), ("http://[::1]:8000", true),
        ("http://10.0.0.1:1", false),
        ("http://localhost.example.org", false),
        ("http://127.example.org", false),
        ("http://127.0.0.1.example.org:1", false),
        ("http://127.0.0.256:1", false),
        ("http://127.8.9.10:1", true),
    ])
    func `only local addresses may receive a token without TLS`(_ text: String, _ isLocal: Bool) throws {
        #expect(try ServerAddress(text).isLoopback == isLocal)
    }
}
