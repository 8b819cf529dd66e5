internal import CAssets
internal import HTTPTypes
package import HummingbirdCore
internal import KVDocuments
internal import KVProtocols
internal import KVSecurity
internal import NIOCore

/// The routes that both nodes and controllers serve.
extension Route {
    /// `/livez` reports that the process is running, regardless of the cluster's state. Its `level` lets a starting
    /// process, which has no token, tell this release from 0.6.0 and older ones.
    package static let liveness = get("/livez", access: .unauthenticated) { _ in
        try JSON.response(StatusDocument(status: "alive", level: ClusterLevel.newest))
    }

    package static let version = get("/version", access: .anyToken) { _ in
        try JSON.response(VersionDocument(version: KVVersion.current, protocol: KVVersion.httpProtocol))
    }

    /// Returns the sender's permissions.
    package static let whoAmI = get("/whoami", access: .anyToken) { request in
        try JSON.response(
            PermissionsDocument(
                name: request.grant.name, rights: request.grant.rights.rawValue,
                prefix: request.grant.rights == .metrics ? "" : String(decoding: request.grant.prefix, as: UTF8.self)))
    }

    /// The OpenAPI document, which describes every endpoint of every server.
    package static let openAPI = get("/openapi.json") { _ in
        let file = kv_openapi_document()
        let bytes = UnsafeRawBufferPointer(start: file.bytes, count: file.count)
        return Response(
            status: .ok, headers: [.contentType: HTTPField.json.value],
            body: ResponseBody(byteBuffer: ByteBuffer(bytes: bytes)))
    }

    /// Creates a read-only route that accepts no query parameters.
    package static func get(
        _ path: StaticString, label: String = "other", access: RequiredAccess = .read(otherMethods: .read),
        respond: @escaping @Sendable (RequestContext) async throws -> Response
    ) -> Route {
        Route(path, label: label, access: access) { request in
            try request.requireMethod(.get, .head)
            _ = try QueryParameters(request.query, allowed: [])
            return try await respond(request)
        }
    }
}
