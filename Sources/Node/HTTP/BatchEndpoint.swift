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

/// `POST /batch` runs many operations in one request and returns a status for each. It is not atomic: each operation is
/// independent. Operations on one key run in the given order, and operations on different keys run concurrently.
///
/// With `stream=true` the operations are unordered, and a slow operation does not delay the results of other
/// operations.
struct BatchEndpoint: FastPath {
    let service: KeyService
    let bodyLimits: BodyLimits

    /// The maximum length of a body on the fast path. The general path handles longer bodies.
    let maximumBodyLength: Int = 64 << 10

    func respond(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.post)
        let options: Options = try Options(request.query, service)
        let body: ByteBuffer = try await request.body.collect(upTo: bodyLimits.maximumJSONBytes)
        return try await withCheckedContinuation { continuation in
            let (grant, lease, loop) = (request.grant, request.responseLease, request.loop)
            WorkOffloading.start(bytes: body.readableBytes) {
                run(options, body, grant, lease, on: loop) { continuation.resume(returning: $0) }
            }
        }.get().response
    }

    func handles(_ head: RequestHead) -> Bool {
        head.method == .post && head.contentLength <= bodyLimits.maximumJSONBytes
    }

    func respond(
        _ head: RequestHead, body: ByteBuffer, requestID: String, on loop: any EventLoop,
        completion: @escaping @Sendable (PreparedResponse) -> Void
    ) {
        let finish: @Sendable (Result<PreparedResponse, Problem>) -> Void = { [name = service.name] result in
            var response: PreparedResponse
            do throws(Problem) { response = try result.get() } catch {
                response = error.preparedResponse(requestID: requestID)
            }
            response.servedBy = name
            completion(response)
        }
        let lease = MemoryLease(service.responseBudget, readOnlyTokenName: head.grant.readOnlyTokenName)
        do throws(Problem) {
            run(try Options(head.query, service), body, head.grant, lease, on: loop, completion: finish)
        } catch {
            finish(.failure(error))
        }
    }

    private struct Options {
        let timeout: Int
        let isStreamed: Bool

        init(_ text: Substring?, _ service: KeyService) throws(Problem) {
            let query = try QueryParameters(text, allowed: ["timeout", "node", "stream"])
            try query.checkNode(service)
            timeout = try query.timeout()
            isStreamed = try query.boolean("stream") ?? false
        }
    }

    private func run(
        _ options: Options, _ body: ByteBuffer, _ grant: Grant, _ lease: MemoryLease, on loop: any EventLoop,
        completion: @escaping @Sendable (Result<PreparedResponse, Problem>) -> Void
    ) {
        let items: [NamedOperation]
        do { items = try parse(body) } catch { return completion(.failure(error)) }
        let response = BatchResponse(items: items, nodeName: service.name, lease: lease)
        do throws(ServiceError) {
            try service.startBatch(
                items.map(\.operation), isOrdered: !options.isStreamed, timeout: options.timeout, as: grant,
                lease: lease
            ) { startResult in
                switch startResult {
                case .success(let run) where options.isStreamed:
                    response.stream(run, on: loop) { completion(.success($0)) }
                case .success(let run):
                    response.collect(run, fields: service.isBusy ? [.busy] : []) { completion(.success($0)) }
                case .failure(let error): completion(.failure(Problem(error)))
                }
            }
        } catch {
            completion(.failure(Problem(error)))
        }
    }

    private func parse(_ buffer: ByteBuffer) throws(Problem) -> [NamedOperation] {
        do {
            return try buffer.withJSON { (json: inout JSONScanner) throws(JSONError) in
                var items: [NamedOperation]?
                try json.object { (name, json) throws(JSONError) in
                    guard name == "operations" else {
                        throw json.error("unknown field \"\(name)\"; expected operations")
                    }
                    items = try NamedOperation.parseList(
                        &json, upTo: ServiceLimits.maximumBatchOperations, bodyLimits, for: service)
                }
                guard let items else { throw json.error("the field \"operations\" is missing") }
                return items
            }
        } catch {
            throw .malformedJSON(error)
        }
    }
}
