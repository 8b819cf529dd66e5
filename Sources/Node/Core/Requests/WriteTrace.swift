import KVProtocols
import KVSystem
import KVReplication
import Synchronization

/// A write's path through the replicas of its partition, as seen by the leader.
public struct WritePath: Hashable, Sendable {
    public struct Member: Hashable, Sendable {
        public var node: String
        /// When the replica had the write on disk, in milliseconds after the write arrived; `nil` if the replica had
        /// not stored the write yet.
        public var onDisk: Double?

        public init(node: String, onDisk: Double?) {
            self.node = node
            self.onDisk = onDisk
        }
    }

    /// When the write was committed (stored by a write quorum), in milliseconds after the write arrived.
    public var chosen: Double
    public var members: [Member]

    public init(chosen: Double, members: [Member]) {
        self.chosen = chosen
        self.members = members
    }
}

/// The trace of one write. The core records when each replica stored the write, and these times are returned with the
/// response to the client.
final class WriteTrace: Sendable {
    private struct State {
        /// When each replica stored each version. This covers all of the partition's writes: the traced write may wait
        /// before it is proposed, so its version is not known until it has an outcome.
        var storedAt: [Version: [NodeID: UInt64]] = [:]
        var isFinished = false
    }

    fileprivate static let maximumVersions = 1_024

    let partition: PartitionID
    private let members: [(id: NodeID, name: String)]
    private let begunAt = WriteTrace.now()
    private let state = Mutex(State())

    init(partition: PartitionID, members: [(id: NodeID, name: String)]) {
        self.partition = partition
        self.members = members
    }

    var isFinished: Bool { state.locked { $0.isFinished } }

    func recordStored(_ version: Version, by node: NodeID) {
        state.locked { state in
            guard state.storedAt.count < Self.maximumVersions, state.storedAt[version]?[node] == nil else { return }
            state.storedAt[version, default: [:]][node] = WriteTrace.now()
        }
    }

    /// Ends the trace once the write has its outcome. Returns `nil` if this node was not the key's leader.
    func end(_ outcome: Outcome) -> WritePath? {
        state.locked { state in
            state.isFinished = true
            guard case .written(let version, _, _, _) = outcome, let stored = state.storedAt[version] else {
                return nil
            }
            return WritePath(
                chosen: milliseconds(WriteTrace.now()),
                members: members.map { .init(node: $0.name, onDisk: stored[$0.id].map(milliseconds)) })
        }
    }

    private func milliseconds(_ time: UInt64) -> Double { Double((time - begunAt) / 10_000) / 100 }

    private static func now() -> UInt64 { Clocks.monotonicNanoseconds() }
}

/// The writes that are being traced. Confined to the core's thread.
final class WriteTraces {
    private static let maximumTraces = 64

    private var traces: [WriteTrace] = []

    var isEmpty: Bool { traces.isEmpty }

    func begin(
        _ operation: Operation, in partition: PartitionID, deadline: UInt64, core: NodeCore,
        completion: @escaping @Sendable (OperationResult, WritePath?) -> Void
    ) {
        let members = core.cluster.map?.partitions[Int(partition.rawValue)].everyone ?? []
        let trace = WriteTrace(
            partition: partition, members: members.map { ($0, core.cluster.name(of: $0) ?? "node \($0)") })
        if traces.count < Self.maximumTraces { traces.append(trace) }
        core.operations.begin(
            partition, operation, deadline: deadline, from: .client { completion($0, trace.end($0.outcome)) })
    }

    func recordAcknowledgement(_ partition: PartitionID, _ input: Input) {
        // Drop finished traces, or every later message would be compared with them.
        traces.removeAll(where: \.isFinished)
        guard case .message(let node, let header, let message) = input else { return }
        let sequences: [UInt64] =
            switch message {
            case .accepted(let sequence): [sequence]
            case .applied(let range): Array(AnySequence(range).prefix(WriteTrace.maximumVersions))
            default: []
            }
        for trace in traces where trace.partition == partition {
            for sequence in sequences {
                trace.recordStored(Version(ballot: header.ballot, sequence: sequence), by: node)
            }
        }
    }
}
