import Foundation
import KVHTTP
import KVNode
import KVProtocols
import KVReplication
import KVSecurity
import Synchronization
import Testing

@Suite struct AccessTests {
    /// A server that requires tokens, and one token of each kind.
    private static func withGuardedServer(
        limits: HTTPServerLimits = HTTPServerLimits(),
        _ body: @escaping @Sendable (RawHTTP, ScriptedNode, [String: [String: String]]) async throws -> Void
    ) async throws {
        let directory = SecurityDirectory(path: NSTemporaryDirectory() + "kv-http-access-\(UUID())")
        try directory.create()
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: directory.path) } }
        var file = TokenFile()
        var headers: [String: [String: String]] = [:]
        let tokens: [(String, Grant.Rights, String?)] = [
            ("reader", .read, nil), ("writer", .write, nil), ("jobs", .write, "jobs/"), ("admin", .admin, nil),
        ]
        for (name, rights, prefix) in tokens {
            let token = AccessToken(name: name)
            headers[name] = ["Authorization": "Bearer \(token.text)"]
            file.set(.init(token, name: name, rights: rights, prefix: prefix))
        }
        try file.write(to: directory.tokens)
        let access = try AccessControl(path: directory.tokens)
        try await withServer(limits: limits, security: ServerSecurity(access: access)) {
            (http: RawHTTP, node: ScriptedNode) async throws in
            node.script.withLock { $0.outcome = .written(.one, acks: 2, required: 2, value: nil) }
            try await body(http, node, headers)
        }
    }

    @Test func `a read-only token gets half of the connections`() async throws {
        try await Self.withGuardedServer(limits: HTTPServerLimits(maximumConnections: 6)) {
            (http: RawHTTP, node: ScriptedNode, headers: [String: [String: String]]) async throws in
            node.respond(.absent)
            let tokens = ["reader", "reader", "reader", "reader", "writer"].compactMap { headers[$0]?["Authorization"] }
            let statuses = try await http.connected { first -> [String] in
                let connections = [first] + (1..<tokens.count).compactMap { _ in RawConnection(port: http.port) }
                defer { withExtendedLifetime(connections) {} }
                return zip(connections, tokens).map { connection, token in
                    connection.send("GET /kv/k HTTP/1.1\r\nHost: x\r\nAuthorization: \(token)\r\n\r\n")
                    let status = String(decoding: connection.receive(upTo: 12).suffix(3), as: UTF8.self)
                    // This returns only once the server has closed the connection.
                    if status == "503" { _ = connection.receive(upTo: .max) }
                    return status
                }
            }
            #expect(statuses == ["404", "404", "404", "503", "404"])
        }
    }

    /// The paths and methods that the OpenAPI document lists.
    private static func operations(_ http: RawHTTP, _ headers: [String: String]) async throws -> [(String, String)] {
        let text = try await http("GET", "/openapi.json", headers).body
        let document = try #require(try JSONSerialization.jsonObject(with: Data(text.utf8)) as? [String: Any])
        let paths = try #require(document["paths"] as? [String: [String: Any]])
        return paths.flatMap { path, item -> [(String, String)] in
            let methods = item.filter { ["get", "head", "put", "post", "delete"].contains($0.key) }
            // Routes that only the controller serves are tested there.
            return methods.filter { !(($0.value as? [String: Any])?["tags"] as? [String] ?? []).contains("controller") }
                .map { ($0.key.uppercased(), path.replacing("{key}", with: "a")) }
        }
    }

    @Test func `every path except the probes requires a token, and changes require permission`() async throws {
        try await Self.withGuardedServer {
            (http: RawHTTP, node: ScriptedNode, headers: [String: [String: String]]) async throws in
            let operations = try await Self.operations(http, headers["admin", default: [:]])
            #expect(operations.count > 10)
            for (method, path) in operations {
                let isProbe = path == "/livez" || path == "/readyz"
                let response = try await http(method, path)
                #expect((response.status != 401) == isProbe, "\(method) \(path) \(response.status)")
                #expect(isProbe || response.headers["www-authenticate"]?.hasPrefix("Basic") == true)
                let isChange =
                    !["GET", "HEAD"].contains(method)
                    && !["/batch", "/txn", "/backup/report", "/backup/cut", "/backup/scans"].contains(path)
                let read = try await http(method, path, headers["reader", default: [:]])
                #expect((read.status == 403) == isChange, "\(method) \(path) \(read.status)")
            }
            #expect(try await http("GET", "/nothing").status == 401)
            let wrong = try await http("GET", "/kv/a", ["Authorization": "Bearer reader.0"])
            #expect(wrong.status == 401 && !wrong.body.contains("reader.0"))
            // No operation from a client without the permission for it has reached the node.
            let changes = node.operations.filter { if case .get = $0 { false } else { true } }
            #expect(changes.isEmpty)
            #expect(
                try await http.json("PUT", "/kv/a", #"{"value":"b"}"#, headers["writer", default: [:]]).status < 300)
        }
    }

    @Test func `a token limited to a prefix cannot read or change other keys`() async throws {
        try await Self.withGuardedServer {
            (http: RawHTTP, node: ScriptedNode, headers: [String: [String: String]]) async throws in
            let jobs = headers["jobs", default: [:]]
            for path in [
                "/kv/jobs/1", "/kv/jobs%2F1", "/keys?prefix=jobs/", "/keys?prefix=jobs/a", "/watch?prefix=jobs/",
            ] {
                #expect(try await http("GET", path, jobs).status != 403, "\(path)")
            }
            for path in [
                "/kv/job", "/kv/other", "/kv/jobs", "/keys", "/keys?prefix=jobs", "/keys?prefix=", "/watch",
                "/watch?prefix=j",
                "/replicas?key=other", "/kv/jobs?consistency=local",
            ] {
                let response = try await http("GET", path, jobs)
                #expect(response.status == 403 && response.body.contains("jobs/"), "\(path) \(response.status)")
            }
            #expect(try await http.json("PUT", "/kv/jobs/1", #"{"value":"b"}"#, jobs).status < 300)
            let count = node.operations.count
            #expect(try await http.json("PUT", "/kv/other", #"{"value":"b"}"#, jobs).status == 403)
            // The key is "jobs", whatever follows.
            #expect(try await http.json("POST", "/kv/jobs/increment", "{}", jobs).status == 403)
            let batch = #"{"operations":[{"op":"get","key":"jobs/1"},{"op":"get","key":"other"}]}"#
            #expect(try await http.json("POST", "/batch", batch, jobs).status == 403)
            #expect(try await http.json("POST", "/txn", #"{"else":[{"op":"get","key":"other"}]}"#, jobs).status == 403)
            #expect(node.operations.count == count)
        }
    }

    @Test func `a batch with a read-only token may only read`() async throws {
        try await Self.withGuardedServer {
            (http: RawHTTP, node: ScriptedNode, headers: [String: [String: String]]) async throws in
            let reader = headers["reader", default: [:]]
            let gets = #"{"operations":[{"op":"get","key":"a"}]}"#
            #expect(try await http.json("POST", "/batch", gets, reader).status == 200)
            let puts = #"{"operations":[{"op":"get","key":"a"},{"op":"put","key":"a","value":"b"}]}"#
            #expect(try await http.json("POST", "/batch", puts, reader).status == 403)
        }
    }

    @Test func `repeated invalid tokens are rate-limited, valid tokens are not`() async throws {
        try await Self.withGuardedServer {
            (http: RawHTTP, _: ScriptedNode, headers: [String: [String: String]]) async throws in
            var statuses: Set<Int> = []
            for _ in 0..<150 {
                statuses.insert(try await http("GET", "/kv/a", ["Authorization": "Bearer admin.0"]).status)
            }
            // The second of the two servers starts with the state that the first has left.
            #expect(statuses.contains(429) && statuses.isSubset(of: [401, 429]))
            #expect(try await http("GET", "/kv/a", headers["admin", default: [:]]).status != 429)
        }
    }
}
