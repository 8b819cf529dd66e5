import KVConfiguration
import KVController
import KVNode
import KVProtocols
import Logging
import Synchronization

/// Forwards a node's heartbeats. While the node waits for an operator to create its cluster, this logs how to do that,
/// and passes an application's request for it to the embedded controller.
final class BootstrapLink: ControllerLink {
    /// A node that rejoins an existing cluster normally finds it within this time, and then logs nothing.
    private static let firstReminderDelay = Duration.seconds(2)
    private static let reminderInterval = Duration.seconds(60)

    private let base: any ControllerLink
    private let host: (any NodeHost)?
    private let embeddedController: @Sendable () -> EmbeddedController?
    /// How to create the cluster; `nil` if that happens automatically.
    private let instruction: String?
    private let logger: Logger
    private let nextReminderAt = Mutex(ContinuousClock.now + BootstrapLink.firstReminderDelay)

    init(
        _ base: any ControllerLink, cluster: ClusterConfiguration, host: (any NodeHost)?, logger: Logger,
        embeddedController: @escaping @Sendable () -> EmbeddedController?
    ) {
        self.base = base
        self.host = host
        self.logger = logger
        self.embeddedController = embeddedController
        let url: String = "\(cluster.securityDirectory == nil ? "http" : "https")://\(cluster.controlAddresses[0])"
        let step: String =
            host != nil && cluster.controller == nil
            ? "call bootstrap() on the StoreNode \(cluster.nodes[0].name)" : "run `kv bootstrap --url \(url)`"
        instruction = cluster.allowBootstrap ? nil : step
    }

    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        if host?.takeBootstrapRequest() == true { _ = try await embeddedController()?.bootstrap() }
        // A node with a ticket was invited to an existing cluster.
        if heartbeat.mapEpoch == 0, heartbeat.ticket == nil { await remindIfDue() }
        return try await base.heartbeat(heartbeat)
    }

    private func remindIfDue() async {
        let now = ContinuousClock.now
        guard let instruction, now >= nextReminderAt.locked({ $0 }) else { return }
        nextReminderAt.locked { $0 = now + Self.reminderInterval }
        guard await embeddedController()?.hasDetectedCluster != true else { return }
        logger.warning(
            """
            waiting for a cluster: the data directory is empty, and allow_bootstrap is false. If the cluster already \
            existed, mount or restore the data directories. To create a new, empty one, \(instruction)
            """)
    }
}
