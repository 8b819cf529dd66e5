import Foundation
import KVController
import KVDocuments
import KVFileBackend
import KVMemoryBackend
import KVProtocols
import KVReplication
import KVStorage
import KVTestSupport
import KVTransport
import Logging
import NIOCore
import NIOPosix

@testable import KVNode

/// A whole cluster in one process: a real controller, real nodes with journals on disk and real peer links on
/// loopback; only HTTP is left out.
final class TestCluster: Sendable {
    struct Member: Sendable {
        let name: String
        let node: Node
        let task: Task<Void, any Error>
    }

    static let partitions = 8

    let directory: URL
    let controller: Controller
    let group = MultiThreadedEventLoopGroup(numberOfThreads: 2)
    private let controllerTask: Task<Void, Never>
    private let ports: [Int]
    let policy: ReplicationPolicy
    private let scrubBytesPerSecond: Int
    private let cuts: [Cut]
    /// An fsync on a busy machine can take a second, and a leader that is deposed reports unknown outcomes.
    private let electionTimeout: UInt64

    /// A link on which one node cannot connect to another.
    struct Cut: Hashable, Sendable {
        var from: Int
        var to: Int
    }

    init(
        nodes: Int = 4, policy: ReplicationPolicy = .standard, failAfter: Int = 60_000, replaceAfter: Int = 500,
        scrubBytesPerSecond: Int = 0, cuts: [Cut] = [], electionTimeout: UInt64 = 1_200
    ) throws {
        self.cuts = cuts
        self.electionTimeout = electionTimeout
        self.scrubBytesPerSecond = scrubBytesPerSecond
        directory = FileManager.default.temporaryDirectory.appending(path: "kv-node-tests-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        self.policy = policy
        let backend = try MemoryBackend.factory.open(
            BackendContext(
                path: directory.path, partitions: Self.partitions, options: ["allow_volatile": .boolean(true)]))
        let names = (1...nodes).map { "worker\($0)" }
        controller = try Controller(
            settings: ControllerSettings(
                cluster: "test", partitions: Self.partitions, policy: policy, nodes: names,
                heartbeatMilliseconds: 50, failAfterMilliseconds: failAfter, replaceAfterMilliseconds: replaceAfter,
                bootstrapWaitMilliseconds: 60_000),
            backend: backend, logger: Logger(label: "controller") { _ in SwiftLogNoOpLogHandler() })
        ports = (0..<nodes).map { _ in Ports.free() }
        let controller = controller
        controllerTask = Task { await controller.run() }
    }

    /// - Parameter wrap: wraps the node's backend.
    func start(_ index: Int, wrap: (any StorageBackend) -> any StorageBackend = { $0 }) throws -> Member {
        let name = "worker\(index + 1)"
        let path = directory.appending(path: name).path
        let dataDirectory = try DataDirectory(path: path, backendType: "file")
        let backend = wrap(try FileBackend.factory.open(BackendContext(path: path, partitions: Self.partitions)))
        var machine = MachineSettings()
        machine.heartbeatInterval = 50
        machine.electionTimeout = electionTimeout
        let settings = NodeSettings(
            name: name, clusterName: "test", policy: policy, partitions: Self.partitions,
            address: "127.0.0.1:\(20_000 + index)", peerAddress: "127.0.0.1:\(ports[index])", zone: "",
            backend: "file", heartbeatMilliseconds: 50, version: "test", machine: machine)
        let loop = group.next()
        let port = ports[index]
        let logger = Logger(label: name) { _ in SwiftLogNoOpLogHandler() }
        let node = try Node(
            settings: settings, directory: dataDirectory, backend: backend,
            storageSettings: NodeStorage.Settings(
                seed: settings.digestSeed, segmentBytes: 1 << 20, scrubBytesPerSecond: scrubBytesPerSecond,
                scrubPassMilliseconds: 100),
            controller: DirectLink(
                controller: controller, missing: cuts.filter { $0.from == index }.map { "worker\($0.to + 1)" }),
            loop: loop, logger: logger
        ) { identity, onEvent in
            var links = PeerNetworkSettings()
            if !cuts.isEmpty { links.linkTimeout = .seconds(1) }
            return PeerNetwork(
                identity: identity, listen: ("127.0.0.1", port), group: loop, settings: links,
                logger: logger, onEvent: onEvent)
        }
        return Member(name: name, node: node, task: Task { try await node.run() })
    }

    func startAll() throws -> [Member] {
        try ports.indices.map { try start($0) }
    }

    /// Starts all nodes and waits for `settle`.
    func startSettled() async throws -> [Member] {
        let members = try startAll()
        try await settle(members)
        return members
    }

    /// Waits until the elections are over. While they compete, a leader can be deposed in the middle of a write.
    func settle(_ members: [Member]) async throws {
        try await eventually("every partition has a leader that all replicas follow", every: .milliseconds(100)) {
            var leading = 0
            for member in members {
                let status = await member.node.status()
                guard status.isReady, status.leaderless == 0, status.connectedPeers == members.count - 1 else {
                    return false
                }
                leading += status.leading
            }
            let partitions = await controller.partitions().partitions
            return leading == Self.partitions && partitions.allSatisfy { $0.synced == true && $0.lagging.isEmpty }
        }
    }

    func stop(_ member: Member) async throws {
        member.task.cancel()
        try await member.task.value
    }

    /// Stops everything and removes the data.
    func end(_ members: [Member]) async throws {
        for member in members { try await stop(member) }
        controllerTask.cancel()
        await controllerTask.value
        try await group.shutdownGracefully()
        try FileManager.default.removeItem(at: directory)
    }

}

/// Heartbeats without HTTP.
struct DirectLink: ControllerLink {
    let controller: Controller
    /// The nodes for which this node gets an address without a listener.
    var missing: [String] = []

    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        var reply = try await controller.heartbeat(heartbeat)
        if !missing.isEmpty, var map = reply.map {
            for index in map.nodes.indices where missing.contains(map.nodes[index].name) {
                map.nodes[index].peerAddress = "127.0.0.1:1"
            }
            reply.map = map
        }
        return reply
    }
}
