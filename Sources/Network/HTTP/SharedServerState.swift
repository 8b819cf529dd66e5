internal import HTTPTypes
internal import KVLimits
internal import KVProtocols
internal import KVSecurity
internal import NIOCore

/// The state that all connections of one server share.
final class SharedServerState: Sendable {
    let limits: HTTPServerLimits
    let hosts: AcceptedHosts
    let metrics: RequestMetrics
    let security: ServerSecurity
    let responseBudget: MemoryBudget
    let requestBodyBudget: MemoryBudget
    /// The budget for request bodies from the cluster's own processes. It is separate from `requestBodyBudget`, so that
    /// clients cannot block heartbeats.
    let clusterProcessBodyBudget = MemoryBudget(limit: 16 << 20)
    /// Limits the share of the server's connections that read-only tokens may use.
    let readOnlyConnectionLimit: ConnectionLimit
    /// Rejects requests whose `KV-Cluster-ID` names another cluster.
    let clusterGuard: ClusterGuard
    /// Checks that a client certificate belongs to a process that is currently in the cluster.
    let certificateGate: CertificateGate
    /// Adds an audit record to the controller's event log. If it returns `false`, the caller must queue the record to
    /// be sent with a heartbeat.
    let deliverAudit: @Sendable (AuditRecord) async -> Bool
    let requestIDs = RequestIDs()
    let dateHeader: DateHeaderCache
    let shutdownState = ShutdownState()

    init(
        limits: HTTPServerLimits, hosts: AcceptedHosts, metrics: RequestMetrics, security: ServerSecurity,
        responseBudget: MemoryBudget = MemoryBudget(), requestBodyBudget: MemoryBudget = MemoryBudget(),
        clusterGuard: ClusterGuard = ClusterGuard(), certificateGate: CertificateGate = CertificateGate(),
        deliverAudit: @escaping @Sendable (AuditRecord) async -> Bool = { _ in false },
        dateHeader: DateHeaderCache = DateHeaderCache()
    ) {
        self.dateHeader = dateHeader
        self.limits = limits
        self.hosts = hosts
        self.metrics = metrics
        self.security = security
        self.responseBudget = responseBudget
        self.requestBodyBudget = requestBodyBudget
        self.clusterGuard = clusterGuard
        self.certificateGate = certificateGate
        self.deliverAudit = deliverAudit
        readOnlyConnectionLimit = ConnectionLimit(limits.maximumConnections)
    }

    func addCommonHeaders(_ headers: inout HTTPFields, requestID: String) {
        headers.append(contentsOf: HTTPField.securityHeaders)
        // A proxied response keeps the node's date, which is the cluster's time.
        if headers[.date] == nil { headers.append(HTTPField(name: .date, value: dateHeader.value)) }
        headers.append(HTTPField(name: .requestID, value: requestID))
    }

    /// A complete response in its wire format, with the headers that every response has.
    func wireBytes(of response: PreparedResponse, requestID: String, omitsBody: Bool, shouldClose: Bool) -> ByteBuffer {
        var encoder = PreparedResponseEncoder(dateHeader: dateHeader)
        return encoder.encode(response, requestID: requestID, omitsBody: omitsBody, shouldClose: shouldClose)
    }
}
