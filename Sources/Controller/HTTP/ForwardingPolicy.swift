/// How the controller forwards the requests of one route.
struct ForwardingPolicy: Sendable {
    /// Whether the response lasts until the client disconnects.
    private(set) var isStream = false
    /// Whether the body lists operations, which determine whether the request is a read.
    private(set) var listsOperations = false
    /// The time allowed for the whole request, if the client's timeout applies only to each of its operations.
    private(set) var totalTime: Duration?
    /// Whether the request is a scan, on which a healthy node may work for a fifth of the client's timeout.
    private(set) var isScan = false

    static let single = ForwardingPolicy()
    static let scan = ForwardingPolicy(isScan: true)
    static let batch = ForwardingPolicy(listsOperations: true, totalTime: .seconds(65))
    static let transaction = ForwardingPolicy(listsOperations: true)
    static let recovery = ForwardingPolicy(totalTime: .seconds(65))
    static let stream = ForwardingPolicy(isStream: true)
}
