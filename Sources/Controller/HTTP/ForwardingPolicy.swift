/// Describes how the controller forwards the client requests of one route to a node.
struct ForwardingPolicy: Sendable {
    /// Whether the response is a stream that stays open until the client disconnects.
    private(set) var isStream = false
    /// Whether the body is a list of operations. Such a request is a read if all of its operations are gets.
    private(set) var hasOperationList = false
    /// The timeout for the entire request, on routes where the client's timeout applies to each operation separately.
    /// If `nil`, the request's deadline is derived from the client's timeout.
    private(set) var totalTimeout: Duration?
    /// Whether the request is a scan. A healthy node may spend a fifth of the client's timeout on a scan, so the node
    /// gets that much extra time before it counts as slow.
    private(set) var isScan = false

    static let standard = ForwardingPolicy()
    static let scan = ForwardingPolicy(isScan: true)
    static let batch = ForwardingPolicy(hasOperationList: true, totalTimeout: .seconds(65))
    static let transaction = ForwardingPolicy(hasOperationList: true)
    static let recovery = ForwardingPolicy(totalTimeout: .seconds(65))
    static let survey = ForwardingPolicy(totalTimeout: .seconds(2))
    static let stream = ForwardingPolicy(isStream: true)
}
