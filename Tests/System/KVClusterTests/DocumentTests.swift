import Foundation
import KVDocuments
import KVTestSupport
import Testing

/// Every JSON response has a type that declares all its fields.
@Suite(.needsFullRun) struct DocumentTests {
    /// Decodes a response, and compares it with the result of encoding it again.
    private func compare<Document: Codable>(_ server: HTTP, _ target: String, _ type: Document.Type) async throws {
        try compare(try await server.get(target), target, type)
    }

    private func compare<Document: Codable>(_ response: HTTP.Response, _ target: String, _ type: Document.Type) throws {
        let isProblem = type == ProblemDocument.self
        try #require((response.status >= 400) == isProblem, "\(target): \(response.text)")
        let document = try JSONDecoder().decode(type, from: Data(response.body))
        let again = try JSONSerialization.jsonObject(with: try JSONEncoder().encode(document)) as? NSDictionary
        let responded = try JSONSerialization.jsonObject(with: Data(response.body)) as? NSDictionary
        #expect(again != nil && again == responded, "\(target): \(response.text)")
    }

    @Test func `server responses round-trip through their document types`() async throws {
        try await Cluster.with { cluster in
            let (controller, node) = (cluster.controller, cluster.node("worker1"))
            try compare(
                try await node(
                    "PUT", "/kv/k", ["Content-Type": "application/json"], body: Array(#"{"value":"v","ttl":60}"#.utf8)),
                "a write", WriteResultDocument.self)
            try compare(
                try await node("PUT", "/kv/k?trace=true", ["Content-Type": "text/plain"], body: Array("v".utf8)),
                "a traced write", WriteResultDocument.self)
            try compare(
                try await node(
                    "POST", "/kv/n/increment", ["Content-Type": "application/json"], body: Array(#"{"by":2}"#.utf8)),
                "a sum", WriteResultDocument.self)
            try await compare(node, "/kv/k", EntryDocument.self)
            try await compare(node, "/kv/absent", ProblemDocument.self)
            try await compare(node, "/keys?limit=1&values=true", KeysDocument.self)
            try await compare(node, "/keys?delimiter=k", KeysDocument.self)
            try await compare(node, "/replicas?key=k", ReplicasDocument.self)
            try await compare(node, "/health", NodeHealthDocument.self)
            try await compare(node, "/version", VersionDocument.self)
            try await compare(node, "/whoami", PermissionsDocument.self)
            let operations = BatchDocument(
                operations: [
                    .init(op: "get", key: "k"), .init(op: "get", key: "absent"),
                    .init(op: "put", key: "b", value: "/w==", encoding: "base64", ttl: 60),
                    .init(op: "delete", key: "b"),
                ])
            try compare(
                try await node(
                    "POST", "/batch", ["Content-Type": "application/json"],
                    body: Array(try JSONEncoder().encode(operations))),
                "a batch", BatchResultsDocument.self)
            try await compare(controller, "/health", HealthDocument.self)
            try await compare(controller, "/nodes", NodesDocument.self)
            try await compare(controller, "/nodes/worker1", NodeDocument.self)
            try await compare(controller, "/map", MapDocument.self)
            try await compare(controller, "/map?key=k", KeyMapDocument.self)
            try await compare(controller, "/partitions", PartitionsDocument.self)
            try await compare(controller, "/events", EventsDocument.self)
            try await compare(controller, "/policy", PolicyDocument.self)
            try await compare(controller, "/history", HistoryDocument.self)
            try compare(
                try await controller("POST", "/nodes/worker1/drain?plan=true"), "a plan", DrainPlanDocument.self)
            try await compare(controller, "/upgrade", UpgradeDocument.self)
            try await compare(controller, "/recover", RecoveryDocument.self)
            try await compare(controller, "/nodes/nobody", ProblemDocument.self)
        }
    }
}
