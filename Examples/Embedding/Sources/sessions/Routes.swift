import Foundation
import Hummingbird
import KVStore

struct Session: ResponseCodable {
    var id: String
    var user: String
    var views: Int64
}

/// The routes for the service's users.
func addRoutes(to router: Router<BasicRequestContext>, store: StoreClient) {
    let sessions = StorePersistDriver(store: store, prefix: "sessions/")
    let lifetime: Duration = .seconds(3600)

    router.post("sessions") { request, _ in
        let session = Session(id: UUID().uuidString, user: try request.uri.queryParameters.require("user"), views: 0)
        try await sessions.create(key: session.id, value: session, expires: lifetime)
        return session
    }
    router.get("sessions/:id") { _, context in
        guard var session = try await sessions.get(key: context.parameters.require("id"), as: Session.self) else {
            throw HTTPError(.notFound, message: "no such session")
        }
        session.views = try await store.increment("views/\(session.id)", ttl: lifetime)
        return session
    }
    router.put("sessions/:id") { request, context in
        guard var session = try await sessions.get(key: context.parameters.require("id"), as: Session.self) else {
            throw HTTPError(.notFound, message: "no such session")
        }
        session.user = try request.uri.queryParameters.require("user")
        try await sessions.set(key: session.id, value: session)
        return session
    }
    router.delete("sessions/:id") { _, context in
        try await sessions.remove(key: context.parameters.require("id"))
        return HTTPResponse.Status.noContent
    }
    router.post("counter") { _, _ in String(try await store.increment("counter")) }
    router.get("counter") { _, _ in String(try await store.get("counter", as: Int.self) ?? 0) }
    router.get("statistics") { _, _ in try await store.get("statistics", as: Statistics.self) }
}

/// Maps store errors to statuses that show a client whether it may retry: after 503 nothing was written, whereas after
/// 504 the write may take effect.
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
