internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVNode
internal import KVProtocols
internal import KVReplication
internal import NIOCore
internal import Synchronization
internal import KVSecurity

/// `POST /batch` runs many operations in one request and returns a status for each. It is not atomic: each operation
/// stands alone. Operations on one key run in the given order, those on different keys concurrently.
struct BatchEndpoint {
    static let maximumOperations = 1_000
    /// The number of keys processed concurrently, unless their values together may fill too much memory.
    static let concurrency = 64
    static let bytesInProgress = 64 << 20
    /// The limit for the values of one answer, in bytes. One value always fits; gets beyond the limit are refused.
    static let valueBytes = 4 << 20

    let service: any NodeService
    let bounds: BodyBounds

    func respond(_ request: RequestContext) async throws -> Response {
        try request.allow(.post)
        let query = try QueryParameters(request.query, known: ["timeout", "node"])
        try query.checkNode(service)
        let timeout = try query.timeout()
        let items = try parse(try await request.body.collect(upTo: bounds.json))
        for item in items { try item.check(request.grant) }
        for item in items { try item.operation.requireSupport(level: service.level) }
        // The results of writes cannot be rejected afterwards.
        try request.lease.require(items.reduce(0) { $0 + $1.key.bytes.count + 128 })
        let answers = await run(items, timeout, request.lease)
        var json = JSONWriter(capacity: 64 + items.count * 128)
        json.beginObject()
        json.name("results")
        json.beginArray()
        for (item, answer) in zip(items, answers) {
            let length = json.count
            json.result(of: item) { () throws(Problem) in
                guard let answer else { throw BatchEndpoint.answerFull }
                // Escapes may have made the earlier values longer than their reservation.
                if case .value = answer.outcome { try request.lease.require(length + answer.outcome.valueBytes) }
                return answer
            }
        }
        json.endArray()
        json.endObject()
        return Response(
            status: .ok, headers: [.contentType: HTTPField.json.value], body: ResponseBody(byteBuffer: json.finish()))
    }

    private func run(_ items: [NamedOperation], _ timeout: Int, _ lease: ResponseLease) async -> [Answer?] {
        var order: [[Int]] = []
        var places: [Key: Int] = [:]
        for (index, item) in items.enumerated() {
            if let place = places[item.key] {
                order[place].append(index)
            } else {
                places[item.key] = order.count
                order.append([index])
            }
        }
        var answers = [Answer?](repeating: nil, count: items.count)
        let room = AnswerRoom(BatchEndpoint.valueBytes)
        let concurrency = max(1, min(BatchEndpoint.concurrency, BatchEndpoint.bytesInProgress / max(1, bounds.value)))
        await withTaskGroup(of: [(Int, Answer?)].self) { group in
            var next = 0
            func start() {
                let indices = order[next]
                next += 1
                group.addTask {
                    var answers: [(Int, Answer?)] = []
                    for index in indices {
                        answers.append((index, await answer(items[index].operation, timeout, room, lease)))
                    }
                    return answers
                }
            }
            while next < min(concurrency, order.count) { start() }
            for await finished in group {
                for (index, answer) in finished { answers[index] = answer }
                if next < order.count { start() }
            }
        }
        return answers
    }

    /// Runs one operation; returns `nil` for a get whose value no longer fits into the answer.
    private func answer(_ operation: Operation, _ timeout: Int, _ room: AnswerRoom, _ lease: ResponseLease) async
        -> Answer?
    {
        guard case .get(let key) = operation else {
            return await service.execute(operation, timeoutMilliseconds: timeout)
        }
        guard room.isLeft else { return nil }
        return await service.read(key, timeout: timeout) { answer -> Answer? in
            guard case .value = answer.outcome else { return answer }
            return room.take(answer.outcome.valueBytes) ? lease.admit(answer) : nil
        }
    }

    private static let answerFull = Problem(
        .contentTooLarge, "batch_answer_full",
        "the values of one answer have at most \(valueBytes) bytes together; ask for this key again")

    private func parse(_ buffer: ByteBuffer) throws(Problem) -> [NamedOperation] {
        do {
            return try buffer.withJSON { (json: inout JSONScanner) throws(JSONError) in
                var items: [NamedOperation]?
                try json.object { (name, json) throws(JSONError) in
                    guard name == "operations" else {
                        throw json.error("unknown member \"\(name)\"; operations is known")
                    }
                    items = try NamedOperation.list(&json, upTo: BatchEndpoint.maximumOperations, bounds)
                }
                guard let items else { throw json.error("the member \"operations\" is missing") }
                return items
            }
        } catch {
            throw .malformedJSON(error)
        }
    }
}

/// The remaining room for values in one answer. The gets of a batch, which run concurrently, share it.
private final class AnswerRoom: Sendable {
    private let state: Mutex<(left: Int, isUntouched: Bool)>

    init(_ bytes: Int) {
        state = Mutex((bytes, true))
    }

    var isLeft: Bool { state.withLock { $0.left > 0 } }

    /// Whether a value of `count` bytes fits; the first one always does.
    func take(_ count: Int) -> Bool {
        state.withLock { state in
            let fits = count <= state.left || state.isUntouched
            if fits { state = (state.left - count, false) } else { state.left = 0 }
            return fits
        }
    }
}
