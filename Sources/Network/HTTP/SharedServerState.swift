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
    let responses: MemoryBudget
    let bodies: MemoryBudget
    /// The budget for request bodies from the cluster's own processes. It is separate from `bodies`, so that clients
    /// cannot block heartbeats.
    let processBodies = MemoryBudget(limit: 16 << 20)
    let readerConnections: ConnectionLimit
    let cluster: ClusterGuard
    let gate: CertificateGate
    let deliverAudit: @Sendable (AuditRecord) async -> Bool
    let requestIDs = RequestIDs()
    let dates = DateField()
    let shutdownState = ShutdownState()

    init(
        limits: HTTPServerLimits, hosts: AcceptedHosts, metrics: RequestMetrics, security: ServerSecurity,
        responses: MemoryBudget = MemoryBudget(), bodies: MemoryBudget = MemoryBudget(),
        cluster: ClusterGuard = ClusterGuard(), gate: CertificateGate = CertificateGate(),
        deliverAudit: @escaping @Sendable (AuditRecord) async -> Bool = { _ in false }
    ) {
        self.limits = limits
        self.hosts = hosts
        self.metrics = metrics
        self.security = security
        self.responses = responses
        self.bodies = bodies
        self.cluster = cluster
        self.gate = gate
        self.deliverAudit = deliverAudit
        readerConnections = ConnectionLimit(limits.maximumConnections)
    }

    /// Adds the headers that every response has.
    func complete(_ headers: inout HTTPFields, requestID: String) {
        headers.append(contentsOf: HTTPField.security)
        headers.append(HTTPField(name: .date, value: dates.value))
        headers.append(HTTPField(name: .requestID, value: requestID))
    }

    /// A complete response in its wire format, with the headers that every response has.
    func bytes(of document: Document, requestID: String, isHead: Bool, shouldClose: Bool) -> ByteBuffer {
        var encoder = DocumentEncoder(dates: dates)
        return encoder.encode(document, requestID: requestID, isHead: isHead, shouldClose: shouldClose)
    }
}
