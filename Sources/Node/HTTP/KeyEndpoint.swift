internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVLimits
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVSecurity
internal import KVService
internal import NIOCore

/// Handles the requests for `/kv/{key}` that `KeyFastPath` does not handle: bodies of any allowed length, chunked
/// bodies, requests with an `Expect` header, local reads, waiting reads, and increments.
struct KeyEndpoint {
    let service: KeyService
    let bodyLimits: BodyLimits
    let waitingReads: WaitingReads

    func respond(_ request: RequestContext) async throws -> Response {
        if let wait = try WaitParameter(request) {
            return try await waitingReads.respond(request, wait, for: subject(of: request, wait))
        }
        let keyRequest = try KeyRequest(RequestHead(request), service: service)
        if keyRequest.isLocal {
            guard
                let record = try await service.readLocal(
                    keyRequest.key, as: request.grant, lease: request.responseLease)
            else {
                throw StatusMapping.keyNotFoundProblem
            }
            return try await WorkOffloading.run(bytes: record.value?.count ?? 0) {
                try keyRequest.prepareResponse(of: record, leader: nil).response
            }
        }
        var body = ByteBuffer()
        if let limit = keyRequest.bodyLimit(bodyLimits) { body = try await request.body.collect(upTo: limit) }
        let operation = try await WorkOffloading.run(bytes: body.readableBytes) {
            try keyRequest.parseOperation(body, for: service)
        }
        let (result, path) = try await service.execute(
            operation, allowsAnyExpiry: keyRequest.expiresAt != nil, isTraced: keyRequest.isTraced,
            timeout: keyRequest.timeout, as: request.grant, lease: request.responseLease)
        return try await WorkOffloading.run(bytes: result.outcome.valueBytes) {
            try keyRequest.prepareResponse(of: result, to: operation, path: path, by: service.name).response
        }
    }

    private func subject(of request: RequestContext, _ wait: WaitParameter) throws(Problem) -> WaitGroup.Subject {
        var head = RequestHead(request)
        head.query = wait.otherParameters
        var keyRequest = try KeyRequest(head, service: service)
        guard !keyRequest.isLocal else { throw .cannotWait(with: "consistency=local") }
        // Only the syntax is checked here. The read is shared, so it must not depend on one client's tags.
        if let tags = keyRequest.ifNoneMatch.take() { _ = try EntityTags(tags) }
        return WaitGroup.Subject(
            watch: WatchRequest(key: keyRequest.key, values: false, after: nil), covers: { _ in true },
            read: { [keyRequest, grant = request.grant] () throws(Problem) in try await observe(keyRequest, as: grant) }
        )
    }

    private func observe(_ request: KeyRequest, as grant: Grant) async throws(Problem) -> Observation {
        let lease = MemoryLease(service.responseBudget, readOnlyTokenName: grant.readOnlyTokenName)
        let result: OperationResult
        do { result = try await service.observe(request.key, timeout: request.timeout, as: grant, lease: lease) } catch
        {
            throw Problem(error)
        }
        switch result.outcome {
        case .absent: return .absent
        case .value(let record) where record.value == nil: return .absent
        default: break
        }
        guard case .value(let record) = try StatusMapping.success(of: result, to: .get(request.key)) else {
            return .absent
        }
        var response: PreparedResponse = try request.prepareResponse(of: record, leader: result.leader)
        response.fields.append(.noStore)
        response.lease = lease
        return Observation(record, response: response)
    }
}
