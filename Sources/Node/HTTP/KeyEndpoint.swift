internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVService
internal import NIOCore

/// Handles the requests for `/kv/{key}` that `KeyFastPath` does not handle: bodies of any allowed length, chunked
/// bodies, requests with an `Expect` header, local reads, and increments.
struct KeyEndpoint {
    let service: KeyService
    let bodyLimits: BodyLimits

    func respond(_ request: RequestContext) async throws -> Response {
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
            try keyRequest.parseOperation(body)
        }
        let (result, path) = try await service.execute(
            operation, allowsAnyExpiry: keyRequest.expiresAt != nil, isTraced: keyRequest.isTraced,
            timeout: keyRequest.timeout, as: request.grant, lease: request.responseLease)
        return try await WorkOffloading.run(bytes: result.outcome.valueBytes) {
            try keyRequest.prepareResponse(of: result, to: operation, path: path, by: service.name).response
        }
    }
}
