internal import KVHTTP
internal import KVLimits
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVSecurity
internal import KVService
internal import NIOCore

/// The hot path of `/kv/{key}`: get, head, put or delete with a short body and no parameter but `key` and `timeout`.
/// A request goes from the connection's bytes to the node's core and back without creating a task.
struct KeyFastPath: FastPath {
    let service: KeyService
    let bodyLimits: BodyLimits

    /// The maximum length of a body on this path. The general path handles longer bodies, and buffers only as much of a
    /// body as necessary.
    let maximumBodyLength = 64 << 10

    func handles(_ head: RequestHead) -> Bool {
        if KeyRequest.simpleQueryTimeout(in: head.query) != nil { return true }
        var query: Substring? = head.query
        return QueryParameters.removeKey(from: &query) != nil && KeyRequest.simpleQueryTimeout(in: query) != nil
    }

    func respond(
        _ head: RequestHead, body: ByteBuffer, requestID: String, on loop: any EventLoop,
        completion: @escaping @Sendable (PreparedResponse) -> Void
    ) {
        do throws(Problem) {
            let request = try KeyRequest(head, service: service)
            if let limit = request.bodyLimit(bodyLimits), body.readableBytes > limit {
                throw .bodyTooLarge(limit: limit)
            }
            let operation = try request.parseOperation(body, for: service)
            let responder = Responder(
                service: service, request: request, operation: operation,
                readOnlyTokenName: head.grant.readOnlyTokenName,
                requestID: requestID, completion: completion)
            do throws(ServiceError) {
                try service.submit(operation, timeout: request.timeout, as: head.grant, to: responder)
            } catch {
                throw Problem(error)
            }
        } catch {
            var response = error.preparedResponse(requestID: requestID)
            response.servedBy = service.name
            completion(response)
        }
    }
}

/// Turns the result of one fast-path request into its response.
private struct Responder: ResultReceiver {
    let service: KeyService
    let request: KeyRequest
    let operation: Operation
    let readOnlyTokenName: String?
    let requestID: String
    let completion: @Sendable (PreparedResponse) -> Void

    func receive(_ result: OperationResult, lease: MemoryLease?) {
        // Small responses are most of the traffic, so they are encoded here without allocating a closure.
        guard result.outcome.valueBytes >= WorkOffloading.minimumBytes else { return respond(result, lease: lease) }
        WorkOffloading.start(bytes: result.outcome.valueBytes) { respond(result, lease: lease) }
    }

    func receive(_ error: ServiceError) {
        var response: PreparedResponse = Problem(error).preparedResponse(requestID: requestID)
        response.servedBy = service.name
        completion(response)
    }

    private func respond(_ result: OperationResult, lease: MemoryLease?) {
        var response: PreparedResponse
        do throws(Problem) {
            response = try request.prepareResponse(of: result, to: operation)
            lease?.forceResize(to: response.body.count)
            response.lease = lease
            // JSON escaping can turn a value that was too small for a lease into a response that needs one.
            if lease == nil, response.body.count > MemoryBudget.exemptBytes {
                let lease = MemoryLease(service.responseBudget, readOnlyTokenName: readOnlyTokenName)
                try lease.requireTotal(response.body.count)
                response.lease = lease
            }
        } catch {
            response = error.preparedResponse(requestID: requestID)
        }
        response.servedBy = service.name
        completion(response)
    }
}
