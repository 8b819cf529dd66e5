import Foundation
import Hummingbird
import KVStore

struct Session: ResponseCodable {
    var id: String
    var user: String
    var views: Int
}

func makeRouter(_ node: StoreNode) -> Router<BasicRequestContext> {
    let (router, store) = (Router(), node.store)
    router.add(middleware: StoreErrors())

    router.post("sessions") { request, _ in
        let session = Session(id: UUID().uuidString, user: try request.uri.queryParameters.require("user"), views: 0)
        try await store.put("sessions/\(session.id)", value: session, ttl: .seconds(3600))
        return session
    }
    router.get("sessions/:id") { _, context in
        let key = "sessions/\(try context.parameters.require("id"))"
        return try await store.update(key, as: Session.self) { session in
            guard var session else { throw HTTPError(.notFound, message: "no such session") }
            session.views += 1
            return session
        }
    }
    router.post("counter") { _, _ in String(try await store.increment("counter")) }
    router.get("counter") { _, _ in String(try await store.get("counter", as: Int.self) ?? 0) }
    router.get("ready") { _, _ -> HTTPResponse.Status in await node.health().isReady ? .ok : .serviceUnavailable }
    return router
}

/// Tells a client whether it may retry: after 503 nothing was written, whereas after 504 the write may take effect.
struct StoreErrors<Context: RequestContext>: RouterMiddleware {
    func handle(
        _ request: Request, context: Context, next: (Request, Context) async throws -> Response
    ) async throws -> Response {
        do {
            return try await next(request, context)
        } catch let error as StoreError {
            let status: HTTPResponse.Status =
                error.mayHaveHappened ? .gatewayTimeout : error.kind == .invalid ? .badRequest : .serviceUnavailable
            throw HTTPError(status, message: error.message)
        }
    }
}
