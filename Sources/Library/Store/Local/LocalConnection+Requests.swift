import HTTPTypes
import KVClient
import KVHTTP
import KVSecurity
import KVService
import NIOHTTP1

extension LocalConnection {
    /// Runs the node's own endpoint, so that a snapshot or a restore gets the same checks and limits as over HTTP.
    func send(_ request: APIRequest) async throws(StoreError) -> ServerResponse {
        var head = HTTPRequest(
            method: .init(request.method.rawValue) ?? .get, scheme: nil, authority: nil, path: request.target)
        for (name, value) in request.headers {
            guard let field = HTTPField.Name(name) else { throw StoreError(.invalid, "invalid header name: \(name)") }
            head.headerFields[field] = value
        }
        return try await retrying(isWrite: request.isWrite) { [head] attempt throws(StoreError) in
            try await attempt.listener.perform(isWrite: request.isWrite, within: attempt.timeout) { _ in
                await Self.respond(to: request, head, attempt.listener)
            }.get()
        }
    }

    private static func respond(
        to request: APIRequest, _ head: HTTPRequest, _ listener: LocalListener
    ) async -> Result<ServerResponse, StoreError> {
        do throws(Problem) {
            // A grant without a name makes `/whoami` report that the caller has no token.
            let (response, body) = try await listener.httpAPI.respond(
                to: head, body: request.body ?? [], as: .everything)
            // Endpoints throw their failures, except for `/health`.
            guard response.status.code < 300 || request.acceptsAnyStatus else {
                throw Problem(response.status, "not_ready", "the node \(listener.service.name) is not ready")
            }
            let headers = HTTPHeaders(response.headerFields.map { ($0.name.canonicalName, $0.value) })
            return .success(ServerResponse(status: response.status.code, body: body, headers: headers))
        } catch {
            return .failure(StoreError(error, isWrite: request.isWrite))
        }
    }
}
