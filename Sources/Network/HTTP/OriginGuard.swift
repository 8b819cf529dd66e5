internal import HTTPTypes
internal import HummingbirdCore

/// Rejects requests that another site's page could make a browser send. Such a request has a foreign `Origin`, or a
/// content type that an HTML form can send (CVE-2018-1098), or a host name that the other site has pointed at this
/// server (DNS rebinding, CVE-2018-1099).
enum OriginGuard {
    /// - Throws: 403 or 415.
    static func check(_ request: RequestContext, _ hosts: AcceptedHosts) throws(Problem) {
        if let host = request.host, !hosts.accepts(host) {
            throw Problem(
                .forbidden, "foreign_host",
                "this server does not accept the host name \(host.prefix(100)); use its address, or add the name to "
                    + "cluster.hosts in the configuration",
                outcome: .notApplied)
        }
        switch request.method {
        case .get, .head: return
        default: break
        }
        if let origin = request.headers[.origin], !isSameOrigin(origin, host: request.host),
            !hosts.origins.contains(origin)
        {
            throw Problem(
                .forbidden, "foreign_origin",
                "requests from pages of \(origin.prefix(100)) are not allowed; if that is your site or proxy, add it to "
                    + "cluster.allowed_origins in the configuration")
        }
        guard request.method == .post, let type = request.mediaType else { return }
        switch type {
        case "application/x-www-form-urlencoded", "multipart/form-data", "text/plain":
            throw Problem(
                .unsupportedMediaType, "form_body", "form bodies are not supported; send Content-Type: application/json"
            )
        default: return
        }
    }

    /// Responds to a CORS preflight request that has passed `check`, and which browsers send without credentials.
    /// Returns `nil` for any other request.
    static func preflightResponse(to request: RequestContext) -> Response? {
        guard request.method == .options, request.headers[.origin] != nil,
            request.headers[.accessControlRequestMethod] != nil
        else { return nil }
        var headers: HTTPFields = [
            .accessControlAllowMethods: "GET, HEAD, PUT, DELETE, POST", .accessControlMaxAge: "600",
        ]
        headers[.accessControlAllowHeaders] = request.headers[.accessControlRequestHeaders]
        return Response(status: .noContent, headers: headers)
    }

    /// Lets a page of an allowed origin read the response. The page must send its own token: it cannot read responses
    /// to requests with the credentials that the browser keeps for the console.
    static func share(_ response: inout Response, with request: RequestContext, _ hosts: AcceptedHosts) {
        guard let origin = request.headers[.origin], hosts.origins.contains(origin) else { return }
        response.headers[.accessControlAllowOrigin] = origin
        response.headers[.accessControlExposeHeaders] = "*"
        response.headers.append(HTTPField(name: .vary, value: "Origin"))
    }

    private static func isSameOrigin(_ origin: String, host: String?) -> Bool {
        guard let host else { return false }
        return origin.lowercased() == "http://\(host.lowercased())"
            || origin.lowercased() == "https://\(host.lowercased())"
    }
}
