internal import KVJSON
internal import KVProtocols
internal import KVSystem
internal import Synchronization

/// A call that waits to be sent in a batch with other calls, and then waits for its result.
final class CombinedCall: Sendable {
    enum Delivery: Sendable {
        /// The call has had no effect. The caller must send it in a separate request. If a `CallCombiner.RequestHandle`
        /// is attached, it represents that request, and the caller must release it when the request completes.
        case sendIndividually(CallCombiner.RequestHandle?)
        /// The call's result from the batch.
        /// - Parameter leader: the name of the node that leads the key's partition, if the result includes it.
        case result(BatchResult, leader: String?)
        case failure(StoreError)
    }

    private enum State {
        case new
        case waiting(CheckedContinuation<Delivery, Never>, isSent: Bool)
        case finished
    }

    /// The maximum length of an operation in bytes of JSON. Longer operations gain little from sharing a request.
    private static let maximumJSONBytes: Int = 16 << 10

    let operation: BatchOperation
    let json: [UInt8]
    /// When the server must respond, and when the client gives up.
    let deadlines: (server: ContinuousClock.Instant, client: ContinuousClock.Instant)
    private let state: Mutex<State> = Mutex(.new)

    var isWrite: Bool { operation.action != .get }

    /// Encodes the operation. Returns `nil` if its JSON would exceed `maximumJSONBytes`.
    init?(_ operation: BatchOperation, deadlines: (server: ContinuousClock.Instant, client: ContinuousClock.Instant))
        throws(StoreError)
    {
        var json = JSONWriter()
        json.beginObject()
        json.name("key")
        json.string(operation.key)
        json.name("op")
        var ttl: Duration?
        switch operation.action {
        case .get: json.string("get")
        case .delete: json.string("delete")
        case .put(let value, let lifetime):
            guard value.count <= Self.maximumJSONBytes else { return nil }
            json.string("put")
            json.value(value)
            ttl = lifetime
        case .increment(let amount, let lifetime):
            json.string("increment")
            json.name("by")
            json.integer(amount)
            ttl = lifetime
        }
        if let ttl {
            json.name("ttl")
            json.raw(Array(String(try Arguments.ttlSeconds(ttl)).utf8))
        }
        json.endObject()
        guard json.count <= Self.maximumJSONBytes else { return nil }
        self.operation = operation
        self.json = json.finishBytes()
        self.deadlines = deadlines
    }

    /// Groups calls into requests. A request uses the earliest deadlines of its calls, and the grouping ensures that
    /// this shortens no call's remaining time by more than 5%.
    static func groupIntoRequests(for calls: [CombinedCall], at now: ContinuousClock.Instant) -> [[CombinedCall]] {
        var requests: [[CombinedCall]] = []
        for call in calls {
            if let index = requests.firstIndex(where: { call.hasDeadlines(near: $0[0], at: now) }) {
                requests[index].append(call)
            } else {
                requests.append([call])
            }
        }
        return requests
    }

    private func hasDeadlines(near other: CombinedCall, at now: ContinuousClock.Instant) -> Bool {
        func isNear(_ one: ContinuousClock.Instant, _ other: ContinuousClock.Instant) -> Bool {
            (max(one, other) - min(one, other)) * 40 <= min(one, other) - now
        }
        return isNear(deadlines.server, other.deadlines.server) && isNear(deadlines.client, other.deadlines.client)
    }

    /// Calls `enqueue`, and then waits for the call's `Delivery`, or until the task is cancelled.
    /// - Parameter enqueue: queues this call. It is not called if the task is already cancelled.
    func wait(after enqueue: () -> Void) async -> Delivery {
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let isNew: Bool = state.locked { state in
                    guard case .new = state else { return false }
                    state = .waiting(continuation, isSent: false)
                    return true
                }
                if isNew { enqueue() } else { continuation.resume(returning: cancellation(isSent: false)) }
            }
        } onCancel: {
            guard case .waiting(let continuation, let isSent) = finish() else { return }
            continuation.resume(returning: cancellation(isSent: isSent))
        }
    }

    /// Marks the call as sent. Returns `false` if the call was cancelled, and must not be sent.
    func markSent() -> Bool {
        state.locked { state in
            guard case .waiting(let continuation, _) = state else { return false }
            state = .waiting(continuation, isSent: true)
            return true
        }
    }

    /// Resumes the waiting caller with `delivery`. Returns `false` if the call has already finished.
    @discardableResult
    func deliver(_ delivery: Delivery) -> Bool {
        guard case .waiting(let continuation, _) = finish() else { return false }
        continuation.resume(returning: delivery)
        return true
    }

    /// Marks the call as finished, and returns its previous state.
    private func finish() -> State { state.locked { exchange(&$0, with: .finished) } }

    private func cancellation(isSent: Bool) -> Delivery {
        .failure(.cancellation(isWrite: isWrite, isSent: isSent))
    }
}
