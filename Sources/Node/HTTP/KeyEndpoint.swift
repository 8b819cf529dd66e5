internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVNode
internal import KVProtocols
internal import KVReplication
internal import NIOCore

/// Handles the requests for `/kv/{key}` that `KeyFastPath` leaves: those with bodies of any allowed length, in chunks
/// or after `Expect`, local reads, and increments.
struct KeyEndpoint {
    let service: any NodeService
    let bounds: BodyBounds
    private let localReads = ReadQueue(concurrency: 64)

    func respond(_ request: RequestContext) async throws -> Response {
        let key = try KeyRequest(RequestHead(request), service: service)
        if key.isLocal { return try key.document(of: try await local(key.key), leader: nil).response }
        var body = ByteBuffer()
        if let limit = key.bodyLimit(bounds) { body = try await request.body.collect(upTo: limit) }
        let (operation, keepsExpiry) = try key.call(body, bounds)
        if case .get = operation {
            let answer = await service.read(key.key, timeout: key.timeout) { [lease = request.lease] in lease.admit($0)
            }
            return try key.document(of: answer, to: operation).response
        }
        let write = KeyWrite(
            service: service, operation: operation, keepsExpiry: keepsExpiry, isTraced: key.isTraced,
            timeout: key.timeout)
        let (answer, path) = await write.run()
        return try key.document(of: answer, to: operation, path: path, by: service.name).response
    }

    private func local(_ key: Key) async throws(Problem) -> Record {
        try await localReads.enter()
        defer { localReads.leave() }
        let record: Record?
        do {
            record = try await service.local(key)
        } catch {
            throw StatusMapping.problem(of: error, node: service.name)
        }
        guard let record, record.value != nil, record.expiresAt == 0 || record.expiresAt > wallMilliseconds() else {
            throw StatusMapping.absent
        }
        return record
    }
}
