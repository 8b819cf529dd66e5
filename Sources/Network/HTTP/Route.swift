internal import HTTPTypes
package import HummingbirdCore

/// Describes how to handle one path, or all paths with a prefix: the required permissions, the metrics label and the
/// endpoint.
package struct Route: Sendable {
    /// A literal path such as `/keys`, or a prefix followed by an asterisk, such as `/kv/*`.
    private let pattern: StaticString
    private let isPrefix: Bool
    /// The `route` label in the metrics.
    package let label: String
    let access: RequiredAccess
    private let inputs: RouteInputs.Table
    /// Handles the route's simple requests directly on the connection's bytes. `respond` handles the others.
    let fastPath: (any FastPath)?
    let respond: @Sendable (RequestContext) async throws -> Response

    /// - Parameter respond: the endpoint. An error that it throws becomes a problem document: a `Problem` is sent as
    ///   is, and any other error as a 500.
    package init(
        _ pattern: StaticString, label: String, access: RequiredAccess, inputs: RouteInputs.Table = [.get: []],
        fastPath: (any FastPath)? = nil,
        respond: @escaping @Sendable (RequestContext) async throws -> Response
    ) {
        self.pattern = pattern
        isPrefix = pattern.description.hasSuffix("*")
        self.label = label
        self.access = access
        self.inputs = inputs
        self.fastPath = fastPath
        self.respond = respond
    }

    /// Returns the same route with a middleware around its endpoint. The middleware receives the request and the
    /// endpoint.
    package func withMiddleware(
        _ middleware:
            @escaping @Sendable (RequestContext, @Sendable (RequestContext) async throws -> Response) async throws
            -> Response
    ) -> Route {
        Route(pattern, label: label, access: access, inputs: inputs, fastPath: fastPath) { [respond] request in
            try await middleware(request, respond)
        }
    }

    /// The inputs that the route supports for `method`; `nil` if it does not support the method.
    func inputs(of method: HTTPRequest.Method) -> RouteInputs? { inputs[method == .head ? .get : method] }

    /// Whether the route supports the conditional headers and the body of a request that could take the fast path.
    func supportsInputs(_ head: RequestHead) -> Bool {
        var sent: RouteInputs = head.contentLength > 0 ? .body : []
        if head.ifMatch != nil { sent.insert(.ifMatch) }
        if head.ifNoneMatch != nil { sent.insert(.ifNoneMatch) }
        return sent.isEmpty || inputs(of: head.method)?.isSuperset(of: sent) == true
    }

    func handles(_ path: Substring) -> Bool {
        let length = pattern.utf8CodeUnitCount - (isPrefix ? 1 : 0)
        guard isPrefix || path.utf8.count == length else { return false }
        let beginning = UnsafeBufferPointer(start: pattern.utf8Start, count: length)
        return path.utf8.withContiguousStorageIfAvailable { $0.starts(with: beginning) }
            ?? path.utf8.starts(with: beginning)
    }
}

/// All routes of a server. Paths are matched without decoding; each endpoint decodes the parts that it needs.
package struct Routes: Sendable {
    private let all: [Route]
    /// The labels of the metrics, without duplicates.
    let labels: [String]
    /// The index of each route's label.
    private let labelIndices: [Int]

    /// - Parameters:
    ///   - routes: the routes, in order of precedence. The first route that matches a path handles it.
    ///   - fallback: the route for all other paths.
    package init(_ routes: [Route], otherwise fallback: Route) {
        all = routes + [fallback]
        var labels: [String] = []
        labelIndices = all.map { route in
            if let metricsLabelIndex = labels.firstIndex(of: route.label) { return metricsLabelIndex }
            labels.append(route.label)
            return labels.count - 1
        }
        self.labels = labels
    }

    /// The route of a path, and the index of its label. O(routes).
    func find(_ path: Substring) -> (route: Route, label: Int) {
        let index = all.firstIndex { $0.handles(path) } ?? all.count - 1
        return (all[index], labelIndices[index])
    }

    var fastRoutes: [FastRoute] {
        zip(all, labelIndices).compactMap { route, metricsLabelIndex in
            route.fastPath.map { FastRoute(route: route, fastPath: $0, metricsLabelIndex: metricsLabelIndex) }
        }
    }
}

/// A route that has a fast path.
final class FastRoute: Sendable {
    let route: Route
    let fastPath: any FastPath
    /// The index of the route's label in the metrics.
    let metricsLabelIndex: Int

    init(route: Route, fastPath: any FastPath, metricsLabelIndex: Int) {
        self.route = route
        self.fastPath = fastPath
        self.metricsLabelIndex = metricsLabelIndex
    }
}
