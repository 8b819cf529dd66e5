import ArgumentParser
import Foundation
import KVClient
import KVProtocols
import Testing

@testable import kv

@Suite struct ClientTests {
    @Test func `keys are percent-encoded so that no byte is special in a path`() {
        #expect("a/../b c%?#.é".percentEncoded == "a%2F%2E%2E%2Fb%20c%25%3F%23%2E%C3%A9")
        #expect("Az09-_~".percentEncoded == "Az09-_~")
    }

    @Test func `a request target contains the key, the timeout and the parameters that are set`() throws {
        let get = try #require(try KV.parseAsRoot(["get", "--timeout", "70ms", "a b"]) as? Get)
        #expect(try get.target.pathForKey(get.key, [("node", nil), ("ttl", "5")]) == "/kv/?key=a%20b&timeout=70&ttl=5")
        #expect(try get.target.pathForKey("a/b", route: .increment) == "/kv/a/b/increment?timeout=70")
    }

    @Test(arguments: [
        ("http://host:1/", "http://host:1"), ("host:1", "http://host:1"), ("https://h", "https://h"),
    ])
    func `an address may come with or without scheme and slash`(_ given: String, _ url: String) {
        #expect(Endpoint(url: given, timeout: .seconds(1)).url == url)
    }

    @Test func `a value is text or standard input`() throws {
        #expect(try ValueSource("v@") == .text("v@"))
        #expect(try ValueSource("-") == .standardInput)
        #expect(try ValueSource("") == .text(""))
        for value in ["@f", "@", "@\u{301}"] { #expect(throws: (any Error).self) { try ValueSource(value) } }
    }

    @Test func `a lone dash as the value argument means standard input`() throws {
        let put = try #require(try KV.parseAsRoot(["put", "key", "-"]) as? Put)
        #expect(try put.value.map { try ValueSource($0) } == .standardInput)
    }

    @Test func `a missing file is reported`() {
        #expect(throws: CommandFailure.self) { try ValueSource(path: "/nonexistent/file").bytes() }
    }

    @Test func `a table is aligned and escapes terminal control characters`() {
        var table = Table("key", "value")
        table.add("long key", "v")
        table.add("k", "\u{1B}[2J")
        #expect(
            table.text(hasColour: false)
                == "KEY       VALUE\nlong key  v\nk         \\u{1b}[2J\n")
    }

    @Test func `mutually exclusive conditions are a usage error`() {
        #expect(throws: (any Error).self) {
            try KV.parseAsRoot(["put", "k", "v", "--if-absent", "--if-version", "1.1.1"])
        }
    }

    @Test func `a backend directory is normalized to an absolute path`() throws {
        let here = FileManager.default.currentDirectoryPath
        let path = here == "/" ? "/data/w" : "\(here)/data/w"
        for text in ["data/w", "data/w/", "./data/../data//w", path] {
            #expect(BackendLocation(type: "file", path: text).path == path)
            #expect(try BackendLocation("file:\(text)").path == path)
        }
        #expect(BackendLocation(type: "file", path: "/").path == "/")
        #expect(throws: CommandFailure.self) { try BackendLocation.readExisting("") }
    }

    @Test(arguments: [
        (["--if", "a=1=2", "--put", "{a}=", "--incr", "{a}n=-3"], true), (["-"], true), (["file.json"], true),
        ([], false), (["--put", "a"], false), (["--put", "=1"], false), (["--incr", "a=x"], false),
        (["--put", "a=1", "-"], false), (["--put", "a=1", "--keep-ttl"], true), (["--del", "a", "--keep-ttl"], false),
        (["--put", "a=1", "--keep-ttl", "--ttl", "5"], false),
    ])
    func `a transaction is specified either with options or in a file`(arguments: [String], isRight: Bool) {
        #expect((try? KV.parseAsRoot(["txn"] + arguments)) is Transact == isRight, "\(arguments)")
    }

    @Test func `a negative amount is accepted after two dashes`() throws {
        let increment = try #require(try KV.parseAsRoot(["incr", "--", "k", "-3"]) as? Increment)
        #expect(increment.by == -3)
    }
}
