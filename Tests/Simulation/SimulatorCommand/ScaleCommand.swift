import Foundation
import KVPlacement
import KVProtocols

/// `kv-sim scale`: runs the controller's planner and JSON encoding on a large cluster whose moves finish instantly.
struct ScaleCommand {
    private static let heartbeatsPerSecond = 2
    private let policy = ReplicationPolicy.standard

    private var nodeCount = 256
    private var partitionCount = 16_384
    private var racks = 0
    private var moves = 8

    init(_ arguments: inout Arguments) throws(UsageError) {
        func number(_ range: ClosedRange<Int>) -> (String) -> Int? { { Int($0).flatMap { range ~= $0 ? $0 : nil } } }
        while let flag = arguments.next() {
            switch flag {
            case "--nodes": nodeCount = try arguments.value(of: flag, number(4...256))
            case "--partitions": partitionCount = try arguments.value(of: flag, number(1...16_384))
            case "--racks": racks = try arguments.value(of: flag, number(0...256))
            case "--moves": moves = try arguments.value(of: flag, number(1...1_024))
            default: throw UsageError("scale has no option \(flag)")
            }
        }
    }

    func run() -> Int32 {
        print("\(nodeCount) nodes, \(partitionCount) partitions, \(racks) racks, \(moves) moves at a time")
        // With racks, each machine runs two nodes.
        var nodes = (0..<nodeCount).map { index in
            MovePlanner.Node(
                id: NodeID(UInt32(index + 1)), zone: racks == 0 ? "" : "r\(index * racks / nodeCount)/m\(index / 2)")
        }
        let (sets, time) = timed {
            Assignment.initial(
                nodes: nodes.map { PlacementNode(id: $0.id, zone: $0.zone) }, partitions: partitionCount,
                replicas: policy.replicas)
        }
        print("first map: \(text(time))")
        var partitions = sets.map { Membership(initial: $0, quorum: policy.quorum) }
        let mapBytes: Int
        do { mapBytes = try reportSizes(nodes, partitions) } catch {
            print("JSON coding failed: \(error)")
            return 1
        }
        settle("idle", nodes, &partitions, mapBytes: mapBytes)
        var node = nodes.removeLast()
        settle("one node fails", nodes, &partitions, mapBytes: mapBytes)
        let isRepaired = !partitions.contains { $0.contains(node.id) }
        node.id = NodeID(UInt32(nodeCount + 1))
        settle("one node joins", nodes + [node], &partitions, mapBytes: mapBytes)
        print("replicas of the new node: \(partitions.count { $0.contains(node.id) })")
        return isRepaired ? 0 : 2
    }

    /// Plans until nothing changes. Each plan with steps produces a map, which every node downloads at most once.
    private func settle(_ title: String, _ nodes: [MovePlanner.Node], _ partitions: inout [Membership], mapBytes: Int) {
        var planner = MovePlanner(maximumMoves: moves)
        var times: [Duration] = []
        while true {
            let leaders = partitions.map {
                MovePlanner.LeaderStatus(epoch: $0.epoch, isSynced: true, node: $0.members.first)
            }
            let input = MovePlanner.Input(
                partitions: partitions, nodes: nodes, policy: policy, leaders: leaders, quorum: policy.quorum)
            let (steps, time) = timed { planner.plan(input) }
            times.append(time)
            if steps.isEmpty { break }
            for step in steps { partitions[step.partition] = step.membership }
        }
        times.sort()
        let maps = times.count - 1
        print(
            "\(title): plan median \(text(times[times.count / 2])), max \(text(times[maps])); \(maps) maps, "
                + "\(maps * mapBytes * nodes.count / 1_000_000) MB if every node downloads each")
    }

    /// - Returns: the length of a heartbeat response with the map.
    private func reportSizes(_ nodes: [MovePlanner.Node], _ partitions: [Membership]) throws -> Int {
        let id = UInt64(Int64.max)
        let infos = nodes.map {
            NodeInfo(
                id: $0.id, name: "worker\($0.id)", address: "10.0.0.\($0.id):8001", peerAddress: "10.0.0.\($0.id):9001",
                incarnation: id, boot: 1, zone: $0.zone)
        }
        let requests = try infos.map { try JSONEncoder().encode(heartbeat(of: $0, partitions)) }
        let decoding = try timed { try requests.map { try JSONDecoder().decode(Heartbeat.self, from: $0) } }.time
        var reply = HeartbeatReply(verdict: .welcome, cluster: id, node: NodeID(1))
        (reply.controller, reply.mapEpoch) = (id, 1)
        let (sent, idle) = (requests.reduce(0) { $0 + $1.count }, try JSONEncoder().encode(reply).count)
        print(
            "heartbeat bodies: request \(sent / nodes.count) bytes, response \(idle) bytes; all nodes "
                + "\((sent + idle * nodes.count) * Self.heartbeatsPerSecond / 1_000) kB/s, decoded in "
                + "\(text(decoding * Self.heartbeatsPerSecond)) per second")
        reply.map = ClusterMap(
            cluster: id, name: "scale", epoch: 1, policy: policy, nodes: infos, partitions: partitions,
            level: ClusterLevel.newest)
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        let (bytes, encoding) = try timed { try encoder.encode(reply) }
        let reading = try timed { try JSONDecoder().decode(HeartbeatReply.self, from: bytes) }.time
        print("map: \(bytes.count) bytes, encoded in \(text(encoding)), decoded in \(text(reading))")
        return bytes.count
    }

    private func heartbeat(of node: NodeInfo, _ partitions: [Membership]) -> Heartbeat {
        let leading = partitions.indices.filter { partitions[$0].members.first == node.id }.map {
            Heartbeat.Leading(
                partition: PartitionID(UInt16($0)), ballot: Ballot(counter: 1, node: node.id), epoch: 1, synced: true,
                lagging: [])
        }
        return Heartbeat(
            name: node.name, node: node.id, cluster: node.incarnation, incarnation: node.incarnation, boot: 1,
            durable: 1 << 30, address: node.address, peerAddress: node.peerAddress, zone: node.zone, mapEpoch: 1,
            backend: "sqlite", health: Heartbeat.Health(ok: true), keys: 1 << 20, bytesOnDisk: 1 << 30,
            leading: leading,
            version: "1.0.0", weight: 100, level: ClusterLevel.newest, wallMilliseconds: 1 << 41, policy: policy)
    }

    private func timed<Value>(_ body: () throws -> Value) rethrows -> (value: Value, time: Duration) {
        let start = ContinuousClock.now
        let value = try body()
        return (value, ContinuousClock.now - start)
    }

    private func text(_ time: Duration) -> String { String(format: "%.1f ms", time / .milliseconds(1)) }
}
