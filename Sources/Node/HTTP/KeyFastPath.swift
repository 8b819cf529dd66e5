internal import KVHTTP
internal import KVLimits
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVSecurity
internal import KVService
internal import NIOCore

/// The hot path of `/kv/{key}`: get, head, put or delete with a short body and no parameter but `timeout`. A request
/// goes from the connection's bytes to the node's core and back without creating a task.
struct KeyFastPath: FastPath {
    let service: KeyService
    let bounds: BodyBounds

    /// The maximum length of a body on this path. The general path handles longer bodies, and buffers only as much of a
    /// body as necessary.
    let maximumBodyLength = 64 << 10

    func handles(_ head: RequestHead) -> Bool { KeyRequest.plainTimeout(in: head.query) != nil }

    func respond(
        _ head: RequestHead, body: ByteBuffer, requestID: String, on loop: any EventLoop,
        completion: @escaping @Sendable (Document) -> Void
    ) {
        do throws(Problem) {
            let request = try KeyRequest(head, service: service)
            if let limit = request.bodyLimit(bounds), body.readableBytes > limit {
                throw .bodyTooLarge(limit: limit)
            }
            let (operation, keepsExpiry) = try request.parseOperation(body)
            let responder = Responder(
                service: service, request: request, operation: operation, reader: head.grant.reader,
                requestID: requestID, completion: completion)
            do throws(ServiceError) {
                try service.submit(
                    operation, keepsExpiry: keepsExpiry, timeout: request.timeout, as: head.grant, to: responder)
            } catch {
                throw Problem(error)
            }
        } catch {
            var document = error.document(requestID: requestID)
            document.server = service.name
            completion(document)
        }
    }
}

private struct Responder: ResultReceiver {
    let service: KeyService
    let request: KeyRequest
    let operation: Operation
    let reader: String?
    let requestID: String
    let completion: @Sendable (Document) -> Void

    func receive(_ result: OperationResult, lease: MemoryLease?) {
        // Small responses are most of the traffic, so they are encoded here without allocating a closure.
        guard result.outcome.valueBytes >= LargeWork.minimumBytes else { return respond(result, lease: lease) }
        LargeWork.start(bytes: result.outcome.valueBytes) { respond(result, lease: lease) }
    }

    private func respond(_ result: OperationResult, lease: MemoryLease?) {
        var document: Document
        do throws(Problem) {
            document = try request.document(of: result, to: operation)
            lease?.settle(at: document.body.count)
            document.lease = lease
            // JSON escaping can turn a value that was too small for a lease into a response that needs one.
            if lease == nil, document.body.count > MemoryBudget.exemptBytes {
                let lease = MemoryLease(service.responses, reader: reader)
                try lease.require(document.body.count)
                document.lease = lease
            }
        } catch {
            document = error.document(requestID: requestID)
        }
        document.server = service.name
        completion(document)
    }
}
