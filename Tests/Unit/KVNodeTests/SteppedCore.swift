import Foundation
import KVFileBackend
import KVProtocols
import KVReplication
import KVSystem
import KVTestSupport
import KVPeers
import Logging
import Synchronization

@testable import KVNode
@testable import KVStorage

/// The core of a node with one partition. Its clock and its storage run only when a test steps them.
final class SteppedCore {
    private struct Silence: PeerLinks {
        func send(_ messages: [PeerMessage], to node: NodeID) {}
    }

    private final class Shared: Sendable {
        let milliseconds = Atomic<UInt64>(1_000)
        /// The amount by which each reading advances the clock.
        let step = Atomic<UInt64>(0)
        let events = Mutex<[StorageEvent]>([])
    }

    static let partition = PartitionID(0)

    let core: NodeCore
    let storage: NodeStorage
    private let place: TestDirectory
    private let shared = Shared()
    private let disk = ReportingDisk()

    init(
        members: [UInt32] = [1], overlayBytes: Int = 64 << 20,
        storedPartitions: Int = 1, savedMap: ClusterMap? = nil,
        wrapping wrap: (any StorageBackend) -> any StorageBackend = { $0 }
    ) throws {
        place = try TestDirectory(isCreated: false)
        let clock = NodeClock(
            monotonicNanoseconds: { [shared] in
                shared.milliseconds.add(shared.step.load(ordering: .relaxed), ordering: .relaxed).newValue * 1_000_000
            },
            wallMilliseconds: { 1_700_000_000_000 })
        storage = try NodeStorage(
            directory: try DataDirectory(path: place.path, backendType: "file", disk: disk, newIdentity: 1),
            backend: wrap(try FileBackend.factory.open(BackendContext(path: place.path, partitions: storedPartitions))),
            partitions: storedPartitions,
            settings: NodeStorage.Settings(seed: 1, segmentBytes: 256 << 10, overlayLimitBytes: overlayBytes),
            driver: .caller, clock: clock
        ) { [shared] event in shared.events.withLock { $0.append(event) } }
        core = NodeCore(
            settings: NodeSettings(
                name: "worker1", clusterName: "test", policy: .standard, partitions: 1, address: "127.0.0.1:1",
                peerAddress: "127.0.0.1:2", zone: "", backend: "file", version: "test"),
            storage: storage,
            stored: .init(
                identity: NodeIdentity(cluster: 7, node: NodeID(1), name: "worker1", incarnation: 5, boot: 1),
                map: savedMap),
            links: Silence(), logger: Logger(label: "core") { _ in SwiftLogNoOpLogHandler() }, clock: clock)
        let membership = Membership(initial: members.map { NodeID($0) })
        var map = ClusterMap.of([membership])
        map.level = ClusterLevel.newest
        _ = core.cluster.adopt(map)
        guard members.contains(1) else { return }
        core.replicas.step(Self.partition, .membership(membership))
        for _ in 0..<500 where members == [1] && core.replicas[Self.partition]?.machine.isSynced != true {
            run(for: 10)
        }
    }

    deinit { storage.abandon() }

    /// Takes a turn every 10 ms. The backend gets nothing until `flush`.
    func run(for milliseconds: UInt64 = 50) {
        for _ in 0..<milliseconds / 10 { skip(10) }
    }

    /// Takes one turn, after this many milliseconds.
    func skip(_ milliseconds: UInt64) {
        shared.milliseconds.add(milliseconds, ordering: .relaxed)
        storage.journal.runWhileBusy()
        core.turn(shared.events.withLock { exchange(&$0, with: []) }.map { .storage($0) })
    }

    /// Returns a function that moves the clock without taking a turn, as slow work does.
    var spend: @Sendable (UInt64) -> Void { { [shared] in shared.milliseconds.add($0, ordering: .relaxed) } }

    /// Makes the backend appear slow, for the next few hundred reads.
    func slowDownReads() throws {
        shared.step.store(3, ordering: .relaxed)
        for _ in 0..<10 { _ = try storage.read(Self.partition, Key("absent")) }
        shared.step.store(0, ordering: .relaxed)
    }

    /// It also measures the real disk.
    func flush() {
        disk.report(nil)
        for _ in 0..<3 {
            storage.flusher.runWhileBusy()
            run()
        }
    }

    /// The disk has 16 MiB, so its ballast has 1 MiB.
    func setFreeBytes(_ bytes: UInt64) {
        disk.report(DiskSpace(totalBytes: 16 << 20, freeBytes: bytes, freeInodes: 100))
        storage.measureFreeSpace()
    }

    /// Changes the free space without the node noticing.
    func fillUnnoticed() { disk.report(DiskSpace(totalBytes: 16 << 20, freeBytes: 0, freeInodes: 100)) }

    /// Returns a function that gives the outcome, once there is one.
    func begin(_ operation: KVReplication.Operation, timeout: UInt64 = 500) -> () -> Outcome? {
        let result = Result()
        core.operations.begin(
            Self.partition, operation, deadline: core.context.now + timeout,
            from: .client { response in result.outcome.withLock { $0 = response.outcome } })
        return { result.outcome.withLock { $0 } }
    }

    func outcome(of operation: KVReplication.Operation) -> Outcome? {
        let outcome = begin(operation)
        run()
        return outcome()
    }

    func makeHost(mailbox: ApplicationWorker.Mailbox? = nil) -> LeadershipHost {
        LeadershipHost(
            Self.partition, ballot: core.replicas[Self.partition]!.machine.leadingBallot!, context: core.context,
            replicas: core.replicas, operations: core.operations, reads: core.reads, mailbox: mailbox)
    }

    private final class Result: Sendable {
        let outcome = Mutex<Outcome?>(nil)
    }
}

extension KVReplication.Operation {
    static func put(_ key: String, bytes: Int) -> Self {
        .put(try! Key(key), value: Array(repeating: 1, count: bytes), expiresAt: 0, .none)
    }

    static func all(_ operations: Self...) -> Self {
        .transaction(Transaction(tests: [], then: operations, otherwise: []))
    }
}

extension Outcome {
    var isApplied: Bool {
        switch self {
        case .written, .transacted(true, _): true
        default: false
        }
    }
}
