package import HTTPTypes
internal import HummingbirdCore
package import KVLimits
package import KVSecurity
internal import NIOCore

/// Runs a server's routes for a caller in the same process, without a connection. Requests are not audited, and a
/// response must be finite.
package struct InProcessServer: Sendable {
    private final class BodyCollector: ResponseBodyWriter {
        private(set) var bytes: [UInt8] = []

        func write(_ buffer: ByteBuffer) { bytes += buffer.readableBytesView }
        func finish(_ trailingHeaders: HTTPFields?) {}
    }

    private let routes: Routes
    private let state: SharedServerState

    /// - Parameter responseBudget: the memory budget that the responses share with those of other front ends.
    package init(_ routes: Routes, responseBudget: MemoryBudget) {
        self.routes = routes
        state = SharedServerState(
            limits: HTTPServerLimits(), hosts: AcceptedHosts(), metrics: RequestMetrics(labels: [], security: .none),
            security: .none, responseBudget: responseBudget)
    }

    /// - Parameter grant: the caller's permissions, which must be those of an admin, because only the endpoints check
    ///   them.
    package func respond(
        to head: HTTPRequest, body: [UInt8], as grant: Grant
    ) async throws(Problem) -> (head: HTTPResponse, body: [UInt8]) {
        var head: HTTPRequest = head
        head.headerFields[.contentLength] = String(body.count)
        var request = RequestContext(
            Request(head: head, body: RequestBody(buffer: ByteBuffer(bytes: body))), id: "", over: nil,
            serverState: state)
        let route: Route = routes.find(request.path).route
        request.admit(grant, to: route, state)
        do {
            try await route.inputs(of: request.method)?.check(request)
            let response: Response = try await route.respond(request)
            let collector = BodyCollector()
            try await response.body.write(collector)
            return (response.head, collector.bytes)
        } catch {
            throw error as? Problem ?? Problem(.internalServerError, "internal", "\(error)")
        }
    }
}
