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
    let bounds: BodyBounds

    func respond(_ request: RequestContext) async throws -> Response {
        let key = try KeyRequest(RequestHead(request), service: service)
        if key.isLocal {
            guard let record = try await service.local(key.key, as: request.grant, lease: request.lease) else {
                throw StatusMapping.absent
            }
            return try await LargeWork.run(bytes: record.value?.count ?? 0) {
                try key.document(of: record, leader: nil).response
            }
        }
        var body = ByteBuffer()
        if let limit = key.bodyLimit(bounds) { body = try await request.body.collect(upTo: limit) }
        let (operation, keepsExpiry) = try await LargeWork.run(bytes: body.readableBytes) {
            try key.parseOperation(body)
        }
        let (result, path) = try await service.execute(
            operation, keepsExpiry: keepsExpiry, allowsAnyExpiry: key.expiresAt != nil, isTraced: key.isTraced,
            timeout: key.timeout, as: request.grant, lease: request.lease)
        return try await LargeWork.run(bytes: result.outcome.valueBytes) {
            try key.document(of: result, to: operation, path: path, by: service.name).response
        }
    }
}
