internal import FoundationEssentials
internal import HTTPTypes
internal import HummingbirdCore
internal import KVClient
internal import KVDocuments
internal import KVHTTP
internal import NIOCore

/// A count or prefix delete that must run to its end. The controller requests its pages one by one, so that each has
/// a deadline, and so that a count survives the failure of a node.
struct ForwardedPrefixJob {
    private struct Progress: Decodable {
        var count: UInt32?
    }

    /// Collects a node's response, which is a page or a problem, and therefore short.
    private final class BodyCollector: ResponseBodyWriter {
        private static let maximumBytes = 64 << 10

        private(set) var bytes: [UInt8] = []

        func write(_ buffer: ByteBuffer) {
            bytes += buffer.readableBytesView.prefix(Self.maximumBytes - bytes.count)
        }

        func finish(_ trailingHeaders: HTTPFields?) {}
    }

    private let request: RequestContext
    private let target: ForwardedTarget
    private let policy: ForwardingPolicy

    /// Returns `nil` for any other request.
    init?(_ request: RequestContext, _ target: ForwardedTarget, _ policy: ForwardingPolicy) {
        switch request.method {
        case .get where request.path == "/count", .head where request.path == "/count": break
        case .delete where request.path == "/keys": break
        default: return nil
        }
        guard !target.requestsPage else { return nil }
        self.request = request
        self.target = target
        self.policy = policy
    }

    /// - Parameter send: forwards one call to a node.
    func run(send: (NodeCall) async throws -> Response) async throws -> Response {
        let isDelete: Bool = request.method == .delete
        var servedBy: String?
        let total = try await PrefixPage.runToEnd(request, deletes: isDelete && !target.isDryRun) { cursor in
            let pageTarget: ForwardedTarget = target.page(at: cursor)
            let call = NodeCall(request, pageTarget, ByteBuffer(), policy)
            // The response to HEAD would lack the cursor.
            let response: Response = try await send(isDelete ? call : call.reading(pageTarget.uri))
            request.audit?.isForwarded = true
            servedBy = response.headers[.kvServedBy]
            return try await page(from: response)
        }
        var response: Response = total.response
        response.headers[.kvServedBy] = servedBy
        return response
    }

    /// - Throws: the node's problem, if the response is not a page.
    private func page(from response: Response) async throws -> PrefixPage {
        let body = BodyCollector()
        try await response.body.write(body)
        if response.status == .ok, let page = try? JSONDecoder().decode(CountDocument.self, from: Data(body.bytes)) {
            return PrefixPage(count: Int(page.count), nextCursor: page.nextCursor)
        }
        guard let document = ProblemDocument(body.bytes), let code = document.code else {
            throw Problem(
                .gatewayTimeout, "outcome_unknown",
                "the node's response is invalid; check that its address leads to a kv node", outcome: .unknown)
        }
        var problem = Problem(
            response.status, code, document.detail ?? "", outcome: document.outcome.flatMap(Problem.Outcome.init),
            acked: document.acked, required: document.required, headers: response.headers)
        (problem.headers[.contentType], problem.headers[.contentLength]) = (nil, nil)
        if let count = try? JSONDecoder().decode(Progress.self, from: Data(body.bytes)).count {
            problem.progress = PrefixPage(count: Int(count), nextCursor: nil)
        }
        throw problem
    }
}
