import Foundation
import HTTPTypes
import KVController
import KVHTTP
import KVProtocols
import Synchronization
import Testing

@Suite struct AuditTests {
    private func audited(_ method: HTTPRequest.Method, _ target: String) -> String? {
        let parts = target.split(separator: "?")
        return AuditedRequest(method, path: parts[0], query: parts.dropFirst().first).map {
            "\($0.action) \($0.target)"
        }
    }

    @Test func `a new route is audited without its unknown parameters`() {
        #expect(audited(.post, "/new/route?name=a&secret=b") == "POST /new/route name=a")
        #expect(audited(.patch, "/tokens") == "PATCH /tokens ")
    }

    @Test func `only the first request of an action is audited`() {
        #expect(audited(.delete, "/keys?prefix=a%2F&cursor=&dry_run=false") == "keys.delete_prefix prefix=a/")
        #expect(audited(.delete, "/keys?prefix=a&cursor=AA") == "keys.delete_prefix prefix=a")
        #expect(audited(.delete, "/keys?prefix=a&dry_run") == nil)
        #expect(audited(.post, "/restore/floor?partition=0&counter=1") == "snapshot.restore ")
        #expect(audited(.post, "/restore/floor?partition=1&counter=1") == nil)
        #expect(audited(.post, "/nodes/a/drain?plan=true") == nil)
        #expect(audited(.post, "/nodes/a/hand-over") == "node.hand_over name=a")
    }

    @Test func `backup reports and token exports have audit action names`() {
        #expect(audited(.post, "/backup/report?action=save&outcome=ok&keys=2") == "snapshot.save keys=2")
        #expect(
            audited(.post, "/backup/report?action=restore&written=2&mode=keep")
                == "snapshot.restore_end mode=keep written=2")
        #expect(audited(.get, "/tokens/backup") == "token.export " && audited(.get, "/tokens") == nil)
    }

    @Test func `every documented change other than a key write has an audit action name`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            let text = try await cluster.request(.get, "/openapi.json").body
            let document = try #require(try JSONSerialization.jsonObject(with: Data(text.utf8)) as? [String: Any])
            var exempt: Set<String> = []
            for (path, item) in try #require(document["paths"] as? [String: [String: Any]]) {
                for method in [HTTPRequest.Method.put, .post, .delete] where item[method.rawValue.lowercased()] != nil {
                    let name = audited(method, path + "?partition=0")
                    if name == nil { exempt.insert(String(path.split(separator: "/")[0])) }
                    #expect(name?.hasPrefix(method.rawValue) != true, "name \(method) \(path) in AuditedRequest")
                }
            }
            #expect(exempt.subtracting(["internal"]) == ["kv", "ttl", "batch", "txn", "session", "redis", "backup"])
        }
    }

    @Test func `polling a leadership transfer adds no audit record`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            for _ in 0..<3 { #expect(try await cluster.request(.post, "/nodes/worker1/hand-over").status == 202) }
            #expect(cluster.controller.script.withLock { $0.audited.map(\.action) } == ["node.hand_over"])
        }
    }

    @Test func `a rejected action is not recorded, and an uncertain one is`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            for code in [nil, ControllerError.Code.conflict, .outcomeUnknown] {
                cluster.controller.script.withLock { $0.error = code.map { ControllerError($0, "no") } }
                _ = try await cluster.request(.post, "/nodes/worker1/undrain", [("x-kv-client", "10.0.0.1:5")])
            }
            let records = cluster.controller.script.withLock { $0.audited }
            #expect(records.map(\.outcome) == ["ok", "unknown"])
            #expect(records.allSatisfy { $0.client == "10.0.0.1:5" && $0.via?.hasPrefix("127.0.0.1:") == true })
        }
    }
}
