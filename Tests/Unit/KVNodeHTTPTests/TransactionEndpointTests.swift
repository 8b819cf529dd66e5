import Foundation
import KVNode
import KVProtocols
import KVReplication
import KVHTTP
import KVSecurity
import NIOCore
import Synchronization
import Testing

@Suite(.timeLimit(.minutes(2))) struct TransactionEndpointTests {
    @Test func `a JSON transaction is submitted and its results are returned`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(
                .transacted(
                    true,
                    [
                        .written(.one, acks: 2, required: 2, value: nil),
                        .written(.two, acks: 2, required: 2, value: 7), .absent,
                    ]))
            let response = try await http.json(
                "POST", "/txn?timeout=700",
                #"""
                {"if":[{"key":"{a}v","version":"3.2.17"},{"key":"{a}w","value":"AP8=","encoding":"base64"},
                       {"key":"{a}x","exists":true},{"key":"{a}y","absent":true},{"key":"{a}z","exists":false}],
                 "then":[{"op":"put","key":"{a}p","value":"1"},{"op":"increment","key":"{a}i","by":3},{"op":"get","key":"{a}g"}],
                 "else":[{"op":"delete","key":"{a}p"}]}
                """#)
            #expect(response.status == 200)
            #expect(
                response.body.hasPrefix(
                    #"{"committed":true,"results":[{"op":"put","key":"{a}p","status":200,"version":"3.2.17","acks":2,"required":2},"#
                        + #"{"op":"increment","key":"{a}i","status":200,"value":"7","version":"3.2.18","acks":2,"required":2},"#
                        + #"{"op":"get","key":"{a}g","#), "\(response.body)")
            #expect(response.body.contains(#""status":404"#))
            let tests: [Transaction.Test] = [
                .init(.of("{a}v"), .version(.one)), .init(.of("{a}w"), .value([0, 255])), .init(.of("{a}x"), .present),
                .init(.of("{a}y"), .absent), .init(.of("{a}z"), .absent),
            ]
            var wanted = Transaction(
                tests: tests,
                then: [
                    .put(.of("{a}p"), value: [49], expiresAt: 0, .none), .increment(.of("{a}i"), by: 3),
                    .get(.of("{a}g")),
                ], otherwise: [.delete(.of("{a}p"), .none)])
            wanted.readLimit = 8 << 10
            #expect(node.operations == [.transaction(wanted)])
            #expect(node.script.withLock { $0.timeouts } == [700])
        }
    }

    @Test(arguments: [
        (Outcome.unknown(acked: 0, required: 2), 504, "outcome_unknown", "unknown"),
        (.rejected(.noQuorum(reachable: 1, required: 2)), 503, "no_quorum", "not_applied"),
        (.rejected(.full), 507, "disk_full", "not_applied"),
        (.notANumber(current: .one), 409, "not_a_number", "not_applied"),
    ])
    func `a transaction fails with the same errors as any write`(
        outcome: Outcome, status: Int, code: String, what: String
    ) async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(outcome)
            let response = try await http.json("POST", "/txn", #"{"then":[{"op":"increment","key":"a"}]}"#)
            #expect(response.status == status)
            #expect(response.body.contains(#""code":"\#(code)""#) && response.body.contains(#""outcome":"\#(what)""#))
        }
    }

    private static let many = (0...128).map { #"{"op":"get","key":"{a}\#($0)"}"# }.joined(separator: ",")
    private static let long = String(repeating: "v", count: 600_000)

    @Test(arguments: [
        (#"{"then":[{"op":"get","key":"a"},{"op":"get","key":"b"}]}"#, 400, "different_slots"),
        (#"{"if":[{"key":"a","absent":true}],"then":[{"op":"get","key":"b"}]}"#, 400, "different_slots"),
        (#"{"then":[{"op":"increment","key":"a"},{"op":"delete","key":"a"}]}"#, 400, "duplicate_key"),
        (#"{"else":[{"op":"get","key":"a"},{"op":"get","key":"a"}]}"#, 400, "duplicate_key"),
        (#"{"if":[{"key":"a"}]}"#, 400, "malformed_json"), (#"{"if":[{"absent":true}]}"#, 400, "malformed_json"),
        (#"{"if":[{"key":"a","value":"1","absent":true}]}"#, 400, "malformed_json"),
        (#"{"if":[{"key":"a","version":"x"}]}"#, 400, "malformed_json"), (#"{"operations":[]}"#, 400, "malformed_json"),
        (#"{"then":[\#(many)]}"#, 400, "malformed_json"),
        (
            #"{"if":[{"key":"{a}1","value":"\#(long)"}],"then":[{"op":"put","key":"{a}2","value":"\#(long)"}]}"#, 413,
            "transaction_too_large"
        ),
    ])
    func `an invalid transaction is rejected with a reason and has no effect`(body: String, status: Int, code: String)
        async throws
    {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let response = try await http.json("POST", "/txn", body)
            #expect(
                response.status == status && response.body.contains(#""code":"\#(code)""#),
                "\(response.body.prefix(300))")
            #expect(node.operations.isEmpty)
        }
    }

    @Test func `the configured body limit applies, and a key with a non-numeric value is reported`() async throws {
        try await withServer(maximumBodyLength: 4_096) { (http: RawHTTP, node: ScriptedNode) async throws in
            let value = String(repeating: "v", count: 4_096)
            let long = try await http.json("POST", "/txn", #"{"then":[{"op":"put","key":"a","value":"\#(value)"}]}"#)
            #expect(long.status == 413 && long.body.contains("body_too_large") && node.operations.isEmpty)
            node.respond(.notANumber(current: .one))
            let rejected = try await http.json("POST", "/txn", #"{"then":[{"op":"increment","key":"{a}n"}]}"#)
            #expect(rejected.status == 409 && rejected.body.contains(#"\"{a}n\""#), "\(rejected.body)")
        }
    }

    @Test func `an empty transaction commits`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let response = try await http.json("POST", "/txn", "{}")
            #expect(response.status == 200 && response.body == #"{"committed":true,"results":[]}"# + "\n")
            #expect(node.operations.isEmpty)
        }
    }

    @Test func `a watch identifies the changes of one transaction`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let change = ChosenChange(key: .of("a"), record: .of("a", [49]), transaction: .one)
            node.script.withLock { script in
                script.news = [
                    WatchReport(changes: [change], cursor: WatchCursor(bytes: [1, 0, 0, 0, 0, 0, 0, 0, 0, 0])!)
                ]
            }
            let response = try await http("GET", "/watch")
            #expect(
                response.body.contains(
                    #"data: {"key":"a","value":"1","version":"3.2.17","transaction":"3.2.17","last":true}"#),
                "\(response.body)")
        }
    }
}
