internal import HTTPTypes
internal import HummingbirdCore
internal import KVController
internal import KVDocuments
internal import KVHTTP
internal import KVProtocols
internal import NIOCore

/// `GET /top` of a controller: adds up the reports of all nodes. Each node checks the client's token, and omits what
/// the token may not see.
struct ClusterTop {
    /// The limit on a node's report, which is far above that of 100 keys that consist of control characters.
    private static let maximumReportBytes: Int = 2 << 20

    let service: any ControllerService
    let proxy: RequestProxy

    func respond(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head)
        let query = try QueryParameters(request.query, allowed: ["limit", "node"])
        let limit: Int = try query.integer("limit", in: TopDocument.limitRange) ?? TopDocument.defaultLimit
        // A key can be among the cluster's busiest without being so on any node, so nodes report as many as they can.
        let reports = try await proxy.fetchFromAll(
            "/top?limit=\(TopDocument.limitRange.upperBound)", for: request, upTo: Self.maximumReportBytes)
        // A node that counts as down may only be cut off from the controller, and still have clients.
        let isForOneNode: Bool = query.bytes("node")?.isEmpty == false
        let expected = Set(reports.map(\.node) + (isForOneNode ? [] : await service.members().map(\.name)))
        let document: TopDocument = await WorkOffloading.run(bytes: .max) {
            var document = TopDocument(windowSeconds: 0)
            var missing: Set<String> = expected
            for case (let node, let body?) in reports {
                guard let report = try? JSON.decode(TopDocument.self, from: body) else { continue }
                document.append(report)
                missing.remove(node)
            }
            document.missing = missing.sorted()
            document.summarize(limit: limit)
            return document
        }
        guard document.missing.count < expected.count else {
            throw Problem.serviceUnavailable(
                "node_unreachable", "no node reported its requests; run kv status to see why")
        }
        return try JSON.response(document)
    }
}
