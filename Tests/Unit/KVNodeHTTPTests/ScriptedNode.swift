import FoundationEssentials
import Glibc
import KVNode
import KVProtocols
import KVReplication
import Synchronization

/// A node that returns scripted responses and records its requests.
final class ScriptedNode: NodeService {
    var clusterTime: UInt64 { UInt64(Date().timeIntervalSince1970 * 1_000) }

    let name = "worker1"
    let maximumValueLength = 1 << 20

    struct Script: Sendable {
        var outcome: Outcome = .absent
        /// Outcomes that are returned in order before `outcome`.
        var first: [Outcome] = []
        var leader: String? = "worker2"
        var localRecord: Record?
        var localError: StorageError?
        var keys: [Key] = []
        var incomplete: [PartitionID] = []
        var replicas = ReplicasReply(partition: PartitionID(3), leader: nil, replicas: [])
        var isReady = true
        var reasons: [String] = []
        var reasonCodes: [String] = []
        var backendName: String?
        var operations: [Operation] = []
        var timeouts: [Int] = []
        var lists: [ListRequest] = []
        /// The value of every listed key; the key itself when `nil`.
        var listedValue: [UInt8]?
        /// The keys at which successive empty pages end.
        var emptyPagesUpTo: [Key] = []
        var watches: [WatchRequest] = []
        /// The indices in `news` that are offered to the watch's fast path, and how many it has taken.
        var offered: Set<Int> = []
        var taken = 0
        /// The events that a watch delivers before it ends.
        var news: [WatchReport] = []
        var isHolding = false
        var held: [@Sendable () -> Void] = []
    }

    let script = Mutex(Script())

    func submit(
        _ operation: Operation, timeoutMilliseconds: Int, completion: @escaping @Sendable (OperationResult) -> Void
    ) {
        let response: OperationResult? = script.withLock { script in
            script.operations.append(operation)
            script.timeouts.append(timeoutMilliseconds)
            let outcome = script.first.isEmpty ? script.outcome : script.first.removeFirst()
            let response = OperationResult(outcome: outcome, leader: script.leader)
            guard script.isHolding else { return response }
            script.held.append { completion(response) }
            return nil
        }
        if let response { completion(response) }
    }

    /// Makes operations wait from now on.
    func holdResponses() { script.withLock { $0.isHolding = true } }

    /// Completes the waiting operations, and stops holding new ones.
    func releaseResponses() {
        let held = script.withLock { script in
            script.isHolding = false
            defer { script.held = [] }
            return script.held
        }
        for respond in held { respond() }
    }

    /// Blocks until an operation has been requested.
    func whenAsked(_ body: () -> Void) {
        while operations.isEmpty { usleep(1_000) }
        body()
    }

    func local(_ key: Key) async throws(StorageError) -> Record? {
        let (record, error) = script.withLock { ($0.localRecord, $0.localError) }
        if let error { throw error }
        return record
    }

    func list(_ request: ListRequest) async -> ListReply {
        script.withLock { script in
            script.lists.append(request)
            let matching = script.keys.sorted().filter { key in
                key.hasPrefix(request.prefix) && request.after.map { $0 < key } ?? true
            }
            if let resumeAfter = script.emptyPagesUpTo.first, request.after.map({ $0 < resumeAfter }) ?? true {
                script.emptyPagesUpTo.removeFirst()
                return ListReply(entries: [], resumeAfter: resumeAfter, incomplete: [])
            }
            let page = matching.prefix(request.limit).map { key in
                let value = script.listedValue ?? key.bytes
                return ListReply.Entry(key: key, record: Record(key: key, version: .one, value: value))
            }
            let resumeAfter = matching.count > page.count ? page.last?.key : nil
            return ListReply(entries: page, resumeAfter: resumeAfter, incomplete: script.incomplete)
        }
    }

    func watch(_ request: WatchRequest, tell: (WatchReport) async throws -> Void) async throws {
        let (news, offered) = script.withLock { script in
            script.watches.append(request)
            return (script.news, script.offered)
        }
        for (index, piece) in news.enumerated() {
            if offered.contains(index), request.fastPath?.trySend(piece) == true {
                script.withLock { $0.taken += 1 }
            } else {
                try await tell(piece)
            }
        }
    }

    func replicas(of key: Key) async -> ReplicasReply {
        script.withLock { $0.replicas }
    }

    func status() async -> NodeStatus {
        let (isReady, reasons) = script.withLock { ($0.isReady, $0.reasons) }
        var status = NodeStatus(
            name: name, id: NodeID(1), clusterName: "demo", mapEpoch: 7, backend: "memory", isReady: isReady,
            reasons: reasons, replicas: 48, leading: 16, leaderless: 0, connectedPeers: 3, peers: 3, keys: 5,
            bytesOnDisk: 4_096, bytesFree: 1 << 30, overlayBytes: 0, journalDurable: 99,
            counters: [.init(name: "elections_won", help: "Elections won.", value: 2)],
            backendMetrics: [.init(name: "pages", help: "Pages.", value: 1)])
        status.reasonCodes = script.withLock { $0.reasonCodes }
        status.clusterID = .max
        (status.backendName, status.bytesReusable) = (script.withLock { $0.backendName }, 1_000)
        var durations = DurationHistogram(bounds: [500, 2_000_000])
        for nanoseconds: UInt64 in [1_000_000, 2_000_000, 497_000_000] { durations.record(nanoseconds) }
        status.histograms = [.init(name: "storage_read", help: "Reads.", durations: durations)]
        return status
    }

    func respond(_ outcome: Outcome) { script.withLock { $0.outcome = outcome } }
    var operations: [Operation] { script.withLock { $0.operations } }
}

extension Version {
    static let one = Version(ballot: Ballot(counter: 3, node: NodeID(2)), sequence: 17)
    static let two = Version(ballot: Ballot(counter: 3, node: NodeID(2)), sequence: 18)
}

extension Key {
    static func of(_ text: String) -> Key { try! Key(text) }
}

extension Record {
    static func of(_ key: String, _ value: [UInt8], expiresAt: UInt64 = 0) -> Record {
        Record(key: .of(key), version: .one, value: value, expiresAt: expiresAt)
    }
}
