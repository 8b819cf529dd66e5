internal import HTTPTypes
internal import KVLimits
internal import KVProtocols
internal import KVSecurity
internal import NIOCore

/// The state that all connections of one server share.
struct ServerCommons: Sendable {
    let limits: HTTPServerLimits
    let hosts: AcceptedHosts
    let metrics: RequestMetrics
    let security: ServerSecurity
    var responses = MemoryBudget()
    var bodies = MemoryBudget()
    /// Separate from `bodies`, so that clients cannot keep heartbeats from arriving.
    let processBodies = MemoryBudget(limit: 16 << 20)
    var readerConnections = ConnectionLimit(.max)
    var cluster = ClusterGuard()
    var gate = CertificateGate()
    var deliverAudit: @Sendable (AuditRecord) async -> Bool = { _ in false }
    let requestIDs = RequestIDs()
    let dates = DateField()
    let windingDown = WindingDown()

    /// Adds the fields that every answer has.
    func complete(_ headers: inout HTTPFields, requestID: String) {
        headers.append(contentsOf: HTTPField.security)
        headers.append(HTTPField(name: .date, value: dates.value))
        headers.append(HTTPField(name: .requestID, value: requestID))
    }

    /// A complete answer in its wire format, with the fields that every answer has.
    func bytes(of document: Document, requestID: String, isHead: Bool, ends: Bool) -> ByteBuffer {
        var bytes = ByteSink(capacity: 512 + (isHead ? 0 : document.body.count))
        document.write(to: &bytes, lines: dates.lines, requestID: requestID, isHead: isHead, ends: ends)
        return ByteBuffer(bytes: bytes.finish())
    }
}
