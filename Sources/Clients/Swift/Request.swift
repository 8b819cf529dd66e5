internal import FoundationEssentials
internal import KVProtocols

/// The HTTP request for one client call. It has no server address, so each attempt can go to a different server.
struct Request: Sendable {
    var method: Transport.Method
    var path: String
    var query: [(String, String)]
    /// The key that determines which node receives the request.
    var key: Key?
    var headers: [(String, String)]
    var body: [UInt8]?
    var isWrite: Bool
    /// Whether `pathAndQuery` adds the `timeout` query parameter.
    var sendsTimeout: Bool
    /// The same call as an operation of a batch, if it can share a request with other calls.
    var batchOperation: BatchOperation?
    /// For a write, how long the client waits for the response after the call's timeout.
    var extraResponseTime = Duration.zero

    init(
        _ method: Transport.Method, _ path: String, _ query: [(String, String)] = [], key: Key? = nil,
        headers: [(String, String)] = [], body: [UInt8]? = nil, isWrite: Bool = false, sendsTimeout: Bool = true
    ) {
        self.method = method
        self.path = path
        self.query = query
        self.key = key
        self.headers = headers
        self.body = body
        self.isWrite = isWrite
        self.sendsTimeout = sendsTimeout
    }

    /// The path and query for a request with this timeout.
    func pathAndQuery(timeout limit: Duration) -> String {
        var query = query
        if sendsTimeout { query.append(("timeout", String(RetryBudget.serverTimeoutMilliseconds(within: limit)))) }
        return KeyTarget.appending(query.map { "\($0)=\($1.percentEncoded)" }, to: path)
    }

    static func json(_ document: some Encodable) throws(StoreError) -> [UInt8] {
        let encoder = JSONEncoder()
        // Do not escape slashes, because that could double the size of a base64 value.
        encoder.outputFormatting = .withoutEscapingSlashes
        do { return Array(try encoder.encode(document)) } catch { throw StoreError(.invalid, "\(error)") }
    }
}
