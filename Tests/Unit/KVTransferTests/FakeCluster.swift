import KVClient
import KVProtocols
import Synchronization

@testable import KVTransfer

struct Value: Hashable {
    var bytes: [UInt8]
    var expiresAt: UInt64 = 0

    static let past: UInt64 = 1_000_000_000_000
    static let future: UInt64 = 4_000_000_000_000
    /// What the other client of a `Fault` writes.
    static let newer = Value(bytes: Array("newer".utf8))

    var isLive: Bool { expiresAt != Self.past }
}

/// Everything that a transfer can change in a cluster.
struct ClusterState: Equatable {
    struct Stored: Equatable {
        let value: Value
        let version: Version
    }

    var id: String
    var level = ClusterLevel.oldestRunning
    /// The ballot counter of each partition.
    var counters: [UInt64]
    var tokens: TokenLedger?
    var maximumValueBytes = 100
    private(set) var records: [String: Stored] = [:]
    private var sequence: UInt64 = 0

    init(id: String, partitions: Int, counter: UInt64) {
        self.id = id
        counters = Array(repeating: counter, count: partitions)
    }

    /// The keys that have not expired.
    var values: [String: Value] { records.mapValues(\.value).filter(\.value.isLive) }

    func partition(of key: String) -> Int {
        Int(Key(unchecked: Array(key.utf8)).partition(of: counters.count).rawValue)
    }

    func live(_ key: String) -> Stored? { records[key].flatMap { $0.value.isLive ? $0 : nil } }

    mutating func write(_ key: String, _ value: Value?) {
        sequence += 1
        let version = Version(
            ballot: Ballot(counter: counters[partition(of: key)], node: NodeID(1)), sequence: sequence)
        records[key] = value.map { Stored(value: $0, version: version) }
    }
}

/// A cluster in memory, which records its requests and can fail one of them.
final class FakeCluster: Sendable {
    enum Caller: String, CaseIterable {
        case admin, write, read
        /// May write a prefix. The fake only keeps it from raising versions.
        case tenant
    }

    struct Run {
        var state: ClusterState
        var steps: [Fault.Step] = []
        /// The keys that the client has changed, with the cluster as it was before each change.
        var writes: [(key: String, before: ClusterState)] = []
        var scans: Set<String> = []
        /// The parameters of the last report to the audit trail.
        var report: [String: String] = [:]
        fileprivate var fault: Fault?
        fileprivate var isStopped = false
        fileprivate var delayed: (@Sendable (inout Run) throws(StoreError) -> Void)?
    }

    let caller: Caller
    private let run: Mutex<Run>

    init(_ state: ClusterState, as caller: Caller = .admin, fault: Fault? = nil) {
        self.caller = caller
        run = Mutex(Run(state: state, fault: fault))
    }

    var context: TransferContext { TransferContext(StoreClient(self)) }
    var result: Run { run.withLock { $0 } }
    var state: ClusterState { result.state }

    /// Lets another client write the key of a delayed write, and then delivers that write.
    /// - Returns: whether the other client's value has survived.
    func deliverDelayedRequest(for key: String) -> Bool {
        run.withLock { run in
            run.state.write(key, .newer)
            try? run.delayed?(&run)
            return run.state.values[key] == .newer
        }
    }

    func perform<Response: Sendable>(
        _ action: String, _ subject: String, isWrite: Bool,
        _ effect: @escaping @Sendable (inout Run) throws(StoreError) -> Response
    ) throws(StoreError) -> Response {
        try run.withLock { run throws(StoreError) in
            guard !run.isStopped else { throw .cancellation(isWrite: isWrite, isSent: false) }
            let repetition: Int = run.steps.count { $0.action == action && $0.subject == subject }
            let step = Fault.Step(action: action, subject: subject, repetition: repetition)
            run.steps.append(step)
            guard let fault = run.fault, fault.step == step else { return try effect(&run) }
            switch fault.kind {
            case .rejected: throw StoreError(isWrite ? .notApplied : .unavailable, "no quorum")
            case .refused: throw StoreError(.refused, "the token was revoked")
            case .delayed: run.delayed = { run throws(StoreError) in _ = try effect(&run) }
            case .stoppedBefore: break
            case .lostResponse, .stoppedAfter, .writtenAfter: _ = try? effect(&run)
            case .failover:
                for (key, value) in run.state.values { run.state.write(key, value) }
                run.scans = []
                return try effect(&run)
            case .writtenBefore:
                run.state.write(subject, .newer)
                return try effect(&run)
            }
            if fault.kind == .writtenAfter { run.state.write(subject, .newer) }
            run.isStopped = fault.kind.isStop
            throw run.isStopped
                ? .cancellation(isWrite: isWrite, isSent: true)
                : StoreError(isWrite ? .outcomeUnknown : .unavailable, "no response")
        }
    }
}
