import KVLMDBBackend
import KVNode
import KVProtocols
import KVRedisExecutor
import KVStorage
import KVTransport
import KVPeers
import NIOCore
import Synchronization

/// Three nodes on `lmdb` in one thread, with simulated time. Their messages pass through the peer codec and
/// its checksums.
final class Cluster {
    static let partitions: Int = 64

    private final class Time: Sendable {
        let nanoseconds = Atomic<UInt64>(1_000_000_000)
    }

    private final class Links: PeerLinks {
        let frames = Mutex<[(to: NodeID, frame: ByteBuffer)]>([])

        func send(_ messages: [PeerMessage], to node: NodeID) {
            var position: Int = 0
            while let (frame, _) = PeerCodec.frame(of: messages, from: &position, allocator: ByteBufferAllocator()) {
                frames.withLock { $0.append((node, frame)) }
            }
        }
    }

    let clock: NodeClock
    private(set) var nodes: [SteppedNode] = []
    private let time = Time()
    private var checksums = FrameChecksums()
    private var checksumFrame = ByteBuffer()
    private let links: [Links] = [Links(), Links(), Links()]

    /// Returns when each partition is led by its preferred leader.
    init(in directory: String) throws {
        clock = NodeClock(
            monotonicNanoseconds: { [time] in time.nanoseconds.load(ordering: .relaxed) },
            wallMilliseconds: { [time] in 1_700_000_000_000 + time.nanoseconds.load(ordering: .relaxed) / 1_000_000 })
        let infos: [NodeInfo] = (1...3).map {
            NodeInfo(
                id: NodeID($0), name: "n\($0)", address: "n\($0):1", peerAddress: "n\($0):2", incarnation: UInt64($0),
                boot: 1)
        }
        let memberships: [Membership] = (0..<Self.partitions).map { partition in
            Membership(
                initial: (0..<3).map { infos[(partition + $0) % 3].id }, quorum: ReplicationPolicy.standard.quorum)
        }
        let map = ClusterMap(
            cluster: 1, name: "cost", epoch: 1, policy: .standard, nodes: infos, partitions: memberships,
            level: ClusterLevel.newest)
        nodes = try zip(infos, links).map { try makeNode($0, links: $1, map: map, path: "\(directory)/\($0.name)") }
        for (node, own) in zip(nodes, infos) {
            for peer in infos where peer.id != own.id { node.receive(.connected(peer.id)) }
        }
        let partitions: [PartitionID] = (0..<Self.partitions).map { PartitionID(UInt16($0)) }
        try run(stepNanoseconds: 10_000_000) { partitions.allSatisfy { leader(of: $0).isSyncedLeader($0) } }
        // New leaders keep a change log for three seconds, in case a watcher connects.
        let settled: UInt64 = clock.monotonicMilliseconds() + 3_500
        try run(stepNanoseconds: 50_000_000) { clock.monotonicMilliseconds() >= settled }
    }

    private func makeNode(_ info: NodeInfo, links: Links, map: ClusterMap, path: String) throws -> SteppedNode {
        var settings = NodeSettings(
            name: info.name, clusterName: map.name, policy: .standard, partitions: Self.partitions,
            address: info.address, peerAddress: info.peerAddress, zone: "", backend: "lmdb", version: "cost")
        settings.makeApplication = { RedisApplication(host: $0, settings: RedisApplication.Settings { nil }, seed: 1) }
        let directory = try DataDirectory(path: path, backendType: "lmdb")
        let backend = try LMDBBackend(BackendContext(path: directory.path, partitions: Self.partitions))
        return try SteppedNode(
            settings, directory: directory, backend: backend, map: map, info: info, links: links, clock: clock)
    }

    func leaderIndex(of partition: PartitionID) -> Int { Int(partition.rawValue) % 3 }
    func leader(of partition: PartitionID) -> SteppedNode { nodes[leaderIndex(of: partition)] }

    /// Steps all nodes until `isDone`, which is called before each step.
    func run(stepNanoseconds: UInt64 = 500_000, until isDone: () throws -> Bool) throws {
        for _ in 0..<100_000 {
            if try isDone() { return }
            time.nanoseconds.add(stepNanoseconds, ordering: .relaxed)
            for index in nodes.indices {
                nodes[index].step()
                try deliver(from: index)
            }
        }
        throw Failure("the cluster makes no progress")
    }

    private func verify(_ frame: ByteBuffer) throws {
        try checksums.check(length: UInt32(frame.readableBytes - 4))
        _ = try frame.withUnsafeReadableBytes { try checksums.admit(UnsafeRawBufferPointer(rebasing: $0[4...])) }
    }

    private func deliver(from index: Int) throws {
        try links[index].frames.withLock { frames in
            for (node, frame) in frames {
                var messages: [PeerMessage] = []
                FrameChecksums.write(for: frame, to: &checksumFrame)
                try verify(checksumFrame)
                try verify(frame)
                try frame.withUnsafeReadableBytes { bytes in
                    let content = UnsafeRawBufferPointer(rebasing: bytes.dropFirst(PeerCodec.prefixLength))
                    _ = try PeerCodec.decode(content, into: &messages)
                }
                nodes[Int(node.rawValue) - 1].receive(.received(from: NodeID(UInt32(index + 1)), messages))
            }
            frames.removeAll(keepingCapacity: true)
        }
    }
}

struct Failure: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}
