import Foundation
import KVHTTP
import KVProtocols
import KVReplication
import Synchronization
import Testing

/// The limits on the size of one response.
@Suite struct ResponseBoundTests {
    private func document(_ text: String) throws -> [String: Any] {
        try #require(try JSONSerialization.jsonObject(with: Data(text.utf8)) as? [String: Any])
    }

    /// The `status` of each operation, or another field.
    private func results<Member>(_ response: RawHTTP.Response, _ member: String) throws -> [Member] {
        let results = try #require(try document(response.body)["results"] as? [[String: Any]])
        return results.compactMap { $0[member] as? Member }
    }

    @Test func `a batch rejects the gets whose values exceed the response limit`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", [UInt8](repeating: 65, count: 1 << 20))))
            let items = (0..<200).map { #"{"op":"get","key":"k\#($0)"}"# }.joined(separator: ",")
            let response = try await http.json("POST", "/batch", #"{"operations":[\#(items)]}"#)
            #expect(response.status == 200)
            #expect(response.body.utf8.count < 5 << 20)
            let statuses: [Int] = try results(response, "status")
            #expect(statuses.count { $0 == 200 } == 4)
            #expect(statuses.count { $0 == 413 } == 196)
            #expect(try results(response, "code") == [String](repeating: "batch_answer_full", count: 196))
            #expect(node.operations.count < 100)
        }
    }

    @Test func `a single value larger than the response limit is returned`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", [UInt8](repeating: 65, count: 5 << 20))))
            let response = try await http.json(
                "POST", "/batch", #"{"operations":[{"op":"get","key":"a"},{"op":"get","key":"a"}]}"#)
            #expect(response.body.contains(#""op":"get","key":"a","status":200"#))
            #expect(response.body.contains("batch_answer_full"))
        }
    }

    @Test func `writes in a batch do not count toward the response limit`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: nil))
            let items = (0..<1_000).map { #"{"op":"put","key":"k\#($0)","value":"v"}"# }.joined(separator: ",")
            let response = try await http.json("POST", "/batch", #"{"operations":[\#(items)]}"#)
            #expect(try results(response, "status") == [Int](repeating: 200, count: 1_000))
        }
    }

    @Test func `a page of values ends early with a cursor`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.script.withLock {
                $0.keys = (0..<9).map { .of("k\($0)") }
                $0.listedValue = [UInt8](repeating: 65, count: 3 << 19)
            }
            var cursor = ""
            var pages: [Int] = []
            repeat {
                let page = try await http("GET", "/keys?limit=100&values=true&cursor=\(cursor)")
                #expect(page.status == 200)
                let document = try document(page.body)
                pages.append(try #require(document["keys"] as? [Any]).count)
                cursor = document["next_cursor"] as? String ?? ""
            } while !cursor.isEmpty && pages.count < 20
            #expect(pages == [2, 2, 2, 2, 1])
        }
    }

    @Test func `a listing continues past pages that contain only deleted keys`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.script.withLock {
                $0.keys = [.of("z")]
                $0.emptyPagesUpTo = ["c", "f", "m"].map(Key.of)
            }
            let response = try await http("GET", "/keys?limit=10")
            #expect(response.body.contains(#""keys":[{"key":"z""#))
            #expect(response.body.contains(#""next_cursor":null"#))
        }
    }

    @Test func `the configured body limit applies to every request`() async throws {
        try await withServer(maximumBodyLength: 4_096) { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.written(.one, acks: 2, required: 2, value: nil))
            let (short, long) = (String(repeating: "v", count: 4_000), String(repeating: "v", count: 4_200))
            #expect(try await http("PUT", "/kv/a", body: short).status == 200)
            #expect(try await http("PUT", "/kv/a", body: long).status == 413)
            #expect(try await http.json("PUT", "/kv/a", #"{"value":"\#(short)"}"#).status == 200)
            #expect(try await http.json("PUT", "/kv/a", #"{"value":"\#(long)"}"#).status == 413)
            let batch = #"{"operations":[{"op":"put","key":"a","value":"\#(long)"}]}"#
            #expect(try await http.json("POST", "/batch", batch).status == 413)
        }
    }
}
