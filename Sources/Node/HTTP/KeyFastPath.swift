internal import KVHTTP
internal import KVNode
internal import KVProtocols
internal import KVReplication
internal import NIOCore

/// The hot path of `/kv/{key}`: get, head, put or delete without parameters and with a short body. It leads from the
/// connection's bytes to the node's core and back without a task.
struct KeyFastPath: FastPath {
    let service: any NodeService
    let bounds: BodyBounds
    let responses: ResponseBudget

    /// The maximum length of a body on this path. The general path handles longer ones, and keeps no more of them in
    /// memory than it must.
    let maximumBodyLength = 64 << 10

    func takes(_ head: RequestHead) -> Bool { head.query == nil }

    func answer(
        _ head: RequestHead, body: ByteBuffer, requestID: String, completion: @escaping @Sendable (Document) -> Void
    ) {
        do throws(Problem) {
            let request = try KeyRequest(head, service: service)
            if let limit = request.bodyLimit(bounds), body.readableBytes > limit {
                throw .bodyTooLarge(limit: limit)
            }
            let (operation, keepsExpiry) = try request.call(body, bounds)
            let finish = { @Sendable (answer: Answer) in
                var document: Document
                do throws(Problem) {
                    let bytes = answer.outcome.valueBytes
                    let isSmall = bytes * JSONWriter.maximumExpansion < ResponseBudget.exemptBytes
                    let lease = isSmall ? nil : ResponseLease(responses)
                    try lease?.require(bytes)
                    document = try request.document(of: answer, to: operation)
                    // Escapes can make a small value a large response.
                    if bytes <= ResponseBudget.exemptBytes { try lease?.require(document.body.count) }
                    lease?.settle(at: document.body.count)
                    document.lease = lease
                } catch {
                    document = error.document(requestID: requestID)
                }
                document.server = service.name
                completion(document)
            }
            guard !keepsExpiry else {
                let write = KeyWrite(
                    service: service, operation: operation, keepsExpiry: true, isTraced: false, timeout: request.timeout
                )
                Task { finish(await write.run().answer) }
                return
            }
            service.submit(operation, timeoutMilliseconds: request.timeout, completion: finish)
        } catch {
            var document = error.document(requestID: requestID)
            document.server = service.name
            completion(document)
        }
    }
}
