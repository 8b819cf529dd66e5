import Glibc
import KVProtocols
import KVReplication
import Synchronization
import Testing

@Suite struct StreamedBatchTests {
    private let puts = #"{"operations":[{"op":"put","key":"a","value":"1"},{"op":"put","key":"a","value":"2"}]}"#
    private let written = Outcome.written(.one, acks: 2, required: 2, value: nil)

    private func result(_ index: Int, leader: String = "") -> String {
        #"{"index":\#(index),\#(leader)"op":"put","key":"a","status":200,"version":"3.2.17","acks":2,"required":2}"#
    }

    @Test func `results that arrive together share a line, and name the leader only if it is remote`() async throws {
        try await withServer { (http: RawHTTP, node) async throws in
            node.respond(written)
            for (leader, field) in [("worker1", ""), ("worker2", #""leader":"worker2","#)] {
                node.script.withLock { $0.leader = leader }
                let response = try await http.json("POST", "/batch?stream=true&timeout=60000", puts)
                #expect(
                    response.body == #"{"results":[\#(result(0, leader: field)),\#(result(1, leader: field))]}"# + "\n")
                #expect(response.headers["content-type"] == "application/x-ndjson")
                #expect(response.headers["content-length"] == "\(response.body.utf8.count)")
            }
            // Each operation gets what is left of the request's timeout, and not the default of 5 s.
            let timeouts = node.script.withLock { $0.timeouts }
            #expect(timeouts.count == 4 && timeouts.allSatisfy((5_001...60_000).contains))
            #expect(
                try await http.json("POST", "/batch?stream=true", #"{"operations":[]}"#).body == "{\"results\":[]}\n")
        }
    }

    @Test func `a stalled operation delays no other, and the connection stays usable`() async throws {
        try await withServer { (http: RawHTTP, node) async throws in
            node.script.withLock { ($0.outcome, $0.leader, $0.isHolding) = (written, "worker1", true) }
            let head = "HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
            let text = try await http.connected { [puts] connection in
                connection.send("POST /batch?stream=true \(head)Content-Length: \(puts.utf8.count)\r\n\r\n\(puts)")
                while node.operations.count < 2 { usleep(1_000) }
                node.script.withLock { $0.held.removeLast() }()
                var bytes: [UInt8] = []
                while bytes.suffix(3) != Array("]}\n".utf8), let byte = connection.receive(upTo: 1).first {
                    bytes.append(byte)
                }
                node.releaseResponses()
                connection.send("DELETE /kv/a HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
                return String(decoding: bytes + connection.receive(upTo: .max), as: UTF8.self)
            }
            let response = try #require(RawHTTP.parse(text))
            let chunks = [1, 0].map { #"{"results":[\#(result($0))]}"# + "\n" }
                .map { "\(String($0.utf8.count, radix: 16))\r\n\($0)\r\n" }
            #expect(response.headers["transfer-encoding"] == "chunked" && response.headers["content-length"] == nil)
            #expect(response.body.lowercased().hasPrefix(chunks.joined() + "0\r\n\r\nhttp/1.1 204"), "\(response.body)")
        }
    }

    @Test func `without stream, the second operation on a key waits for the first`() async throws {
        try await withServer { (http: RawHTTP, node) async throws in
            node.script.withLock { ($0.outcome, $0.isHolding) = (written, true) }
            async let response = http.json("POST", "/batch", puts)
            let started = try await http.connected { _ in
                node.whenAsked {}
                defer { node.releaseResponses() }
                return node.operations.count
            }
            #expect(started == 1)
            let status = try await response.status
            #expect(status == 200 && node.operations.count == 2)
        }
    }

    @Test func `a query with only a timeout is validated and applied`() async throws {
        try await withServer { (http: RawHTTP, node) async throws in
            for (query, status) in [("timeout=60000", 404), ("timeout=007", 404), ("timeout=60001", 400)] {
                #expect(try await http("GET", "/kv/a?" + query).status == status)
            }
            for query in ["timeout=", "timeout=0", "timeout=1x", "timeout=1&timeout=2", "timeout=99999999999999999999"]
            {
                #expect(try await http("GET", "/kv/a?" + query).status == 400)
            }
            #expect(node.script.withLock { $0.timeouts } == [60_000, 7])
        }
    }
}
