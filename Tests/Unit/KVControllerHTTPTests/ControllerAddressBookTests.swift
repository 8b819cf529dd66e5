import KVProtocols
import Testing

@testable import KVControllerHTTP

@Suite struct ControllerAddressBookTests {
    private struct Partition: SystemPartition {
        var status = SystemStatus()
        func run(_ request: SystemRequest) -> SystemResponse { .rejected }
        func recordPeerAddress(_ heartbeat: Heartbeat) {}
        func recordDrop(of node: NodeID, by witness: NodeID) {}
    }

    private let directory = ControllerAddressBook(
        localAddress: "a:1", separateControllerAddress: nil, configuredAddresses: ["b:1", "a:1", "c:1"],
        addressesByName: ["b": "b:1", "a": "a:1", "c": "c:1"],
        heartbeatInterval: .seconds(3_600))

    private func send(from address: String, certificate: Int?) {
        var heartbeat = Heartbeat(
            name: "joined", node: NodeID(4), cluster: 1, incarnation: 1, boot: 1, durable: 1, address: "",
            peerAddress: "",
            zone: "", mapEpoch: 5, backend: "", health: .init(ok: true), keys: 0, bytesOnDisk: 0, leading: [],
            version: "")
        (heartbeat.ticket, heartbeat.controlAddress) = (JoinTicket(cluster: 1, invitation: 1), address)
        heartbeat.system = .init(partition: .system, ballot: .zero, epoch: 1, synced: true, lagging: [])
        heartbeat.certificateStart = certificate
        _ = directory.recordSender(of: heartbeat, as: directory.standing(of: heartbeat))
    }

    @Test func `a node without a map follows only the newest certificate of the operator-trusted name`() {
        send(from: "real:1", certificate: 200)
        #expect(!directory.alternativeAddresses().contains("real:1") && directory.claimants.contains("joined"))
        #expect(directory.trust("joined") && !directory.trust("joined"))
        send(from: "earlier:1", certificate: 100)
        #expect(!directory.alternativeAddresses().contains("earlier:1"))
        send(from: "real:1", certificate: 200)
        #expect(directory.alternativeAddresses().contains("real:1"))
    }

    @Test func `without TLS a node follows any sender`() {
        send(from: "real:1", certificate: nil)
        #expect(directory.alternativeAddresses().contains("real:1") && directory.claimants.isEmpty)
    }

    @Test func `a failover does not try a removed node that is still configured`() {
        var partition = Partition()
        let nodes = ["a", "c"].map {
            NodeInfo(id: NodeID(1), name: $0, address: "", peerAddress: "", incarnation: 1, boot: 1)
        }
        partition.status.map = ClusterMap(
            cluster: 1, name: "", epoch: 1, policy: .standard, nodes: nodes, partitions: [])
        directory.attach(partition)
        #expect(directory.alternativeAddresses() == ["a:1", "c:1"])
        #expect(
            directory.alternativeAddresses(at: .now + .seconds(3_610)) == ["a:1", "b:1", "c:1"],
            "unless nothing else helps")
    }
}
