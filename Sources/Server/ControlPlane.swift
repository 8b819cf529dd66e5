package import KVConfiguration
import KVController
import KVControllerHTTP
import KVHTTP
import KVNode
import KVProtocols
import KVSecurity
import KVSystem
import Logging
import NIOCore
import NIOPosix
import ServiceLifecycle
import Synchronization

/// Connects a node to its controller. A node with a control port also hosts the embedded controller.
final class ControlPlane: Sendable {
    private let cluster: ClusterConfiguration
    private let node: NodeConfiguration
    private let addressBook: ControllerAddressBook
    private let mayCreateCluster: Bool
    private let settings: ControllerSettings
    private let host: (any NodeHost)?
    let rolloutGate: RolloutGate
    let hostNotes: HostNotes
    let lossWatch = LossWatch()
    let historyCopy: HistoryCopy
    private let embeddedController = Mutex<EmbeddedController?>(nil)

    init(cluster: ClusterConfiguration, node: NodeConfiguration, hostNotes: HostNotes, host: (any NodeHost)?) throws {
        self.hostNotes = hostNotes
        self.host = host
        var settings = ControllerSettings(cluster)
        settings.hasNoEarlierCluster = host?.hasNoEarlierCluster ?? false
        let peers = KnownPeers(dataDirectory: node.backend.path)
        let savedAddresses = try peers.controlAddresses()
        settings.expectsCluster = peers.fileExists
        self.settings = settings
        mayCreateCluster = cluster.isFounder(node)
        self.cluster = cluster
        self.node = node
        // Determine which node a rolling restart stops after this one. A Kubernetes StatefulSet restarts its pods from
        // the last to the first, whereas an application that embeds the node (`host`) may be deployed in any order.
        let precedingNodes: [NodeConfiguration] = cluster.nodes.prefix { $0.name != node.name }
        rolloutGate = RolloutGate(
            nextNode: host == nil ? precedingNodes.last?.name : RolloutQuery.anyNode,
            heartbeatInterval: cluster.heartbeat)
        addressBook = ControllerAddressBook(
            localAddress: node.control?.advertise.description,
            separateControllerAddress: cluster.controller?.advertise.description,
            configuredAddresses: cluster.nodes.compactMap { $0.control?.advertise.description } + savedAddresses,
            addressesByName: cluster.nodes.reduce(into: [:]) { $0[$1.name] = $1.control?.advertise.description },
            heartbeatInterval: cluster.heartbeat)
        historyCopy = HistoryCopy { [addressBook] in addressBook.status.map?.nodes ?? [] }
    }

    var status: SystemStatus { addressBook.status }

    /// Creates the link that sends heartbeats to the active controller.
    /// - Parameter template: the link that is copied for each controller address.
    func makeLink(_ template: HTTPControllerLink, logger: Logger) -> any ControllerLink {
        let failover = FailoverControllerLink(addressBook: addressBook) { [self] address in
            var link = template
            link.address = address
            if address == addressBook.localAddress { link.localController = embeddedController.locked { $0 } }
            return link
        }
        let controller: @Sendable () -> EmbeddedController? = { [self] in embeddedController.locked { $0 } }
        let beacon = ClusterBeacon(failover, expectsCluster: settings.expectsCluster, embeddedController: controller)
        guard !settings.expectsCluster else { return beacon }
        return BootstrapLink(beacon, cluster: cluster, host: host, logger: logger, embeddedController: controller)
    }

    /// Connects to the node's system partition, and creates the embedded controller if the node has a control port.
    /// Call once, before the node runs.
    /// - Returns: the control port's service, if any. It must keep running until the stopping node has transferred its
    ///   leadership of the system partition.
    func attach(_ runningNode: Node, security: ServerSecurity, budget: ResourceBudget, logger: Logger) -> [any Service]
    {
        addressBook.attach(runningNode.systemPartition)
        guard let port = node.control else { return [] }
        let controller = EmbeddedController(
            name: node.name, settings: settings, isFounder: mayCreateCluster,
            system: runningNode.systemPartition,
            logger: logger, transferLeadership: runningNode.transferControllerLeadership)
        embeddedController.locked { $0 = controller }
        guard host?.opensPorts != false else { return [PortlessController(controller: controller)] }
        let service = EmbeddedService(
            controller, addressBook: addressBook, settings: settings,
            localNode: NodeEndpoint(name: node.name, address: node.advertise.description), historyCopy: historyCopy,
            applyRevocations: { security.access?.applyRevocations(of: $0, isVerified: $1) },
            readinessObstacle: {
                let status = await runningNode.status()
                return status.isReady ? nil : "\(status.name): " + status.reasons.joined(separator: "; ")
            }, rolloutObstacle: { [rolloutGate] in rolloutGate.obstacle },
            hostNotes: { [hostNotes] in hostNotes.currentNotes }, logger: logger)
        return [
            ControlPort(controller: controller) { [cluster] loops in
                cluster.makeControlServer(service, on: port.listen, security, budget, loops, logger) {
                    logger.notice(
                        "control port opened", metadata: ["address": "\(port.listen)", "url": "\(port.publicURL)"])
                }
            }
        ]
    }

    /// Persists the embedded controller's latest events. Call before the node transfers its leadership of the system
    /// partition.
    func flush() async { await embeddedController.locked { $0 }?.flush() }

    /// Runs the embedded controller of a node that opens no ports.
    private struct PortlessController: Service {
        let controller: EmbeddedController

        func run() async { await cancelWhenGracefulShutdown { await controller.run() } }
    }

    /// Runs the embedded controller and its HTTP server. The server has its own event loop, so that the console and
    /// heartbeats do not compete with the node's core.
    private struct ControlPort: Service {
        let controller: EmbeddedController
        let makeServer: @Sendable (any EventLoopGroup) -> ControllerHTTPServer

        func run() async throws {
            try await withThrowingTaskGroup(of: Void.self) { group in
                defer { group.cancelAll() }
                group.addTask { await controller.run() }
                try await ServerProcess.withEventLoops(1) { try await makeServer($0).run() }
            }
        }
    }
}

extension ClusterConfiguration {
    /// Whether `node` is the founder: the node that creates the cluster, if bootstrapping is allowed.
    package func isFounder(_ node: NodeConfiguration) -> Bool { controller == nil && nodes.first?.name == node.name }
}
