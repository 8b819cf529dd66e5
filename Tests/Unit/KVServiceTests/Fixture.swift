import KVLimits
import KVNode
import KVOperations
import KVProtocols
import KVSecurity
import KVService
import Synchronization

/// A node with scripted outcomes that records every access to keys.
final class RecordingNode: NodeService {
    let clusterTime: UInt64 = Fixture.now

    struct State {
        /// Returned in order; the last one repeats.
        var outcomes: [Outcome] = [.absent]
        var records: [Key: Record] = [:]
        var incomplete: [PartitionID] = []
        /// While these keys exist, their partition cannot be listed, as on full disks.
        var uncommitted: Set<Key> = []
        /// Stays on after the last uncommitted key is gone, because deletes arrive in any order.
        var appliesDeletes = false
        var conditions: [HealthFinding] = []
        var operations: [Operation] = []
        var accesses = 0
        var hasOnePartition = false
        /// Operations on these keys wait until their timeout, and then have an unknown outcome.
        var stalled: Set<Key> = []
    }

    let name = "n1"
    let maximumValueLength = 1 << 20
    let state: Mutex<State>

    init(_ state: State) { self.state = Mutex(state) }

    var hasOnePartition: Bool { state.withLock { $0.hasOnePartition } }

    private func access() -> State {
        state.withLock {
            $0.accesses += 1
            return $0
        }
    }

    func submit(
        _ operation: Operation, timeoutMilliseconds: Int, completion: @escaping @Sendable (OperationResult) -> Void
    ) {
        if let key = operation.key, state.withLock({ $0.stalled.contains(key) }) {
            state.withLock { $0.operations.append(operation) }
            Task {
                try await Task.sleep(for: .milliseconds(timeoutMilliseconds))
                completion(OperationResult(outcome: .unknown(acked: 0, required: 2), leader: nil))
            }
            return
        }
        let outcome = state.withLock {
            $0.accesses += 1
            $0.operations.append(operation)
            $0.appliesDeletes = $0.appliesDeletes || !$0.uncommitted.isEmpty
            if $0.appliesDeletes, case .delete(let key, _) = operation {
                $0.records[key] = nil
                $0.uncommitted.remove(key)
            }
            return $0.outcomes.count > 1 ? $0.outcomes.removeFirst() : $0.outcomes[0]
        }
        completion(OperationResult(outcome: outcome, leader: name))
    }

    func local(_ key: Key) async throws(StorageError) -> Record? { access().records[key] }

    func list(_ request: ListRequest) async -> ListReply {
        let state = access()
        let keys = state.records.keys.sorted().filter { key in request.after.map { $0 < key } ?? true }
        let page = keys.prefix(request.limit).map { ListReply.Entry(key: $0, record: state.records[$0]!) }
        let resumeAfter = keys.count > page.count ? page.last?.key : nil
        guard !state.uncommitted.isEmpty else {
            return ListReply(entries: page, resumeAfter: resumeAfter, incomplete: state.incomplete)
        }
        var reply = ListReply(
            entries: request.acceptsUncommitted ? page : [], resumeAfter: resumeAfter, incomplete: [PartitionID(0)])
        reply.isBlockedBySpace = true
        return reply
    }

    func watch(_ request: WatchRequest, tell: (WatchReport) async throws -> Void) async throws {
        _ = access()
        for _ in 0..<5 { try await tell(WatchReport(cursor: WatchCursor(bytes: [1, 0, 0, 0, 0, 0, 0, 0, 0, 0])!)) }
    }

    func replicas(of key: Key) async -> ReplicasReply {
        let replica = ReplicasReply.Replica(node: name, isLeader: true, state: .ok, record: access().records[key])
        return ReplicasReply(partition: PartitionID(0), leader: name, replicas: [replica])
    }

    func status() async -> NodeStatus {
        var status = NodeStatus(
            name: name, id: nil, clusterName: "demo", mapEpoch: 1, backend: "memory", isReady: true, reasons: [],
            replicas: 1, leading: 1, leaderless: 0, connectedPeers: 0, peers: 0, keys: 0, bytesOnDisk: 0, bytesFree: 0,
            overlayBytes: 0, journalDurable: 0, counters: [], backendMetrics: [])
        status.conditions = state.withLock { $0.conditions }
        return status
    }
}

/// Every way to run a single operation.
enum Entry: CaseIterable {
    case submit, execute, batch, then, otherwise
}

struct Fixture {
    static let now: UInt64 = 1_000_000

    private struct Receiver: ResultReceiver {
        let continuation: CheckedContinuation<Outcome, any Error>

        func receive(_ result: OperationResult, lease: MemoryLease?) { continuation.resume(returning: result.outcome) }
        func receive(_ error: ServiceError) { continuation.resume(throwing: error) }
    }

    let node: RecordingNode
    let service: KeyService

    init(
        _ state: RecordingNode.State = .init(), responseBytes: Int = 1 << 30, redisValueBytes: Int = 0,
        sampler: RequestSampler = RequestSampler()
    ) {
        node = RecordingNode(state)
        service = KeyService(
            node: node, maximumWatches: 1, maximumResponseBytes: responseBytes,
            maximumRedisValueLength: redisValueBytes, sampler: sampler)
    }

    var lease: MemoryLease { MemoryLease(service.responseBudget) }
    var operations: [Operation] { node.state.withLock { $0.operations } }
    var accesses: Int { node.state.withLock { $0.accesses } }

    @discardableResult
    func run(
        _ operation: Operation, via entry: Entry, timeout: Int = 60_000,
        as grant: Grant = .everything
    ) async throws -> Outcome? {
        switch entry {
        case .submit:
            return try await withCheckedThrowingContinuation {
                (continuation: CheckedContinuation<Outcome, any Error>) in
                do {
                    let receiver = Receiver(continuation: continuation)
                    try service.submit(operation, timeout: timeout, as: grant, to: receiver)
                } catch {
                    continuation.resume(throwing: error)
                }
            }
        case .execute:
            return try await service.execute(
                operation, timeout: timeout, as: grant, lease: lease
            ).result.outcome
        case .batch: return try await service.batch([operation], timeout: timeout, as: grant, lease: lease)[0]?.outcome
        case .then: return try await transact(then: [operation], timeout: timeout, as: grant)
        case .otherwise: return try await transact(otherwise: [operation], timeout: timeout, as: grant)
        }
    }

    @discardableResult
    func transact(
        _ tests: [Transaction.Test] = [], then: [Operation] = [], otherwise: [Operation] = [], timeout: Int = 60_000,
        as grant: Grant = .everything
    ) async throws -> Outcome {
        try await withCheckedThrowingContinuation { continuation in
            do {
                let transaction = Transaction(tests: tests, then: then, otherwise: otherwise)
                try service.transact(transaction, timeout: timeout, as: grant, lease: lease, encodingExpansion: 1) {
                    continuation.resume(with: $0)
                }
            } catch {
                continuation.resume(throwing: error)
            }
        }
    }

    @discardableResult
    func list(_ query: ListingQuery, as grant: Grant = .everything) async throws -> Listing {
        try await service.list(query, as: grant, lease: lease)
    }

    @discardableResult
    func watch(
        _ prefix: String = "", as grant: Grant = .everything, isStillGranted: @escaping @Sendable () -> Bool = { true }
    ) async throws -> AdmittedWatch {
        let request = WatchRequest(prefix: Array(prefix.utf8), values: true, after: nil)
        return try await service.watch(request, as: grant, isStillGranted: isStillGranted)
    }
}

func key(_ text: String) -> Key { try! Key(text) }

func version(_ sequence: UInt64) -> Version { Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: sequence) }

func put(_ name: String, bytes: Int = 1, expiresAt: UInt64 = 0, _ condition: Condition = .none) -> Operation {
    .put(key(name), value: Array(repeating: 65, count: bytes), expiresAt: expiresAt, condition)
}

func record(bytes: Int = 1, sequence: UInt64 = 1, expiresAt: UInt64 = 0) -> Record {
    Record(key: key("a"), version: version(sequence), value: Array(repeating: 65, count: bytes), expiresAt: expiresAt)
}

extension KeyService {
    /// The results of an ordered batch.
    func batch(
        _ operations: [Operation], timeout: Int, as grant: Grant, lease: MemoryLease
    ) async throws(ServiceError) -> [OperationResult?] {
        let result: Result<[OperationResult?], ServiceError> = await withCheckedContinuation { continuation in
            do throws(ServiceError) {
                try startBatch(operations, isOrdered: true, timeout: timeout, as: grant, lease: lease) { started in
                    do throws(ServiceError) {
                        try started.get().takeResults { results, _ in
                            continuation.resume(
                                returning: .success(results.sorted { $0.index < $1.index }.map(\.result)))
                        }
                    } catch {
                        continuation.resume(returning: .failure(error))
                    }
                }
            } catch {
                continuation.resume(returning: .failure(error))
            }
        }
        return try result.get()
    }
}
