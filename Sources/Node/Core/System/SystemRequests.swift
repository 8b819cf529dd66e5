import KVProtocols
import KVReplication

/// The embedded controller's pending reads and writes of the system partition. The controller sends one request at a
/// time. Times are in milliseconds.
struct SystemRequests {
    private struct Pending {
        let id: UInt64
        let request: SystemRequest
        let begunAt: UInt64
        /// When to submit the request to the state machine; `nil` while the state machine is processing the request.
        var submitAt: UInt64?
        let completion: (SystemResponse) -> Void
    }

    static let timeout: UInt64 = 4_000
    /// How long a request is retried while an election is in progress. An election follows every membership change.
    private static let retryPeriod: UInt64 = 500

    private var pending: [Pending] = []
    private var lastID: UInt64 = 0

    var isEmpty: Bool { pending.isEmpty }

    mutating func add(_ request: SystemRequest, now: UInt64, completion: @escaping (SystemResponse) -> Void) {
        lastID += 1
        pending.append(Pending(id: lastID, request: request, begunAt: now, submitAt: now, completion: completion))
    }

    /// Returns the state machine inputs that start the requests that are ready, and cancel those that have timed out.
    mutating func takeInputs(leadingBallot: Ballot?, now: UInt64) -> [Input] {
        var inputs: [Input] = []
        for (index, entry) in pending.enumerated().reversed() {
            guard let submitAt = entry.submitAt else {
                if now >= entry.begunAt + Self.timeout { inputs.append(.cancel(id: entry.id)) }
                continue
            }
            guard now >= submitAt else { continue }
            if let operation = Self.operation(for: entry.request, leadingBallot: leadingBallot) {
                pending[index].submitAt = nil
                inputs.append(.operation(id: entry.id, operation, wallMilliseconds: 0))
            } else {
                pending.remove(at: index).completion(.rejected)
            }
        }
        return inputs
    }

    mutating func finish(_ id: UInt64, _ outcome: Outcome, now: UInt64) {
        guard let index = pending.firstIndex(where: { $0.id == id }) else { return }
        let mayRetry = now < pending[index].begunAt + Self.retryPeriod
        let response: SystemResponse
        switch outcome {
        case .rejected(.electing) where mayRetry: return pending[index].submitAt = now + 5
        case .value(let record): response = .value(record.value ?? [], record.version)
        case .absent: response = .absent
        case .written(let version, _, _, _): response = .written(version)
        case .rejected, .conditionFailed: response = .rejected
        default: response = .unknown
        }
        pending.remove(at: index).completion(response)
    }

    mutating func abandonAll() {
        while let entry = pending.popLast() { entry.completion(entry.submitAt == nil ? .unknown : .rejected) }
    }

    private static func operation(for request: SystemRequest, leadingBallot: Ballot?) -> Operation? {
        switch request {
        case .read(let number), .readLocally(let number):
            .get(SystemImage.keys[number])
        case .compareAndSwap(let number, let value, let version):
            .put(SystemImage.keys[number], value: value, expiresAt: 0, .version([version]))
        case .create(let number, let value, let ballot):
            ballot == leadingBallot ? .put(SystemImage.keys[number], value: value, expiresAt: 0, .absent) : nil
        }
    }
}
