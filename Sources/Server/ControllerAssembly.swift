import KVConfiguration
import KVController
import KVControllerHTTP
import KVHTTP
import Logging
import NIOCore

// These helpers configure both kinds of controller, separate and embedded, so that they use the same values.

extension ControllerSettings {
    init(_ cluster: ClusterConfiguration) {
        self.init(
            cluster: cluster.name, partitions: cluster.partitions, policy: cluster.policy,
            nodes: cluster.nodes.map(\.name), heartbeatMilliseconds: cluster.heartbeat.milliseconds,
            failAfterMilliseconds: cluster.failAfter.milliseconds,
            replaceAfterMilliseconds: cluster.replaceAfter.milliseconds,
            bootstrapWaitMilliseconds: cluster.bootstrapWait.milliseconds)
        allowsBootstrap = cluster.allowBootstrap
        isolatesZones = cluster.isolateZones
        usesTLS = cluster.securityDirectory != nil
        firstControlAddress = cluster.controlAddresses[0].description
        joinTemplate = JoinConfiguration.template(of: cluster)
        for node in cluster.nodes where !node.publicURL.hasSuffix("://\(node.advertise)") {
            publicURLs[node.name] = node.publicURL
        }
    }
}

extension AcceptedHosts {
    init(of cluster: ClusterConfiguration) {
        self.init(cluster.acceptedHosts)
        origins = Set(cluster.allowedOrigins)
    }
}

extension ClusterConfiguration {
    func makeControlServer(
        _ service: any ControllerService, on address: NetworkAddress, _ security: ServerSecurity,
        _ budget: ResourceBudget, _ loops: any EventLoopGroup, _ logger: Logger, onBound: @escaping @Sendable () -> Void
    ) -> ControllerHTTPServer {
        ControllerHTTPServer(
            service: service, host: address.host, port: address.port,
            limits: budget.httpLimits(keepAlive: nodes.map(\.limits.keepAlive).max() ?? .seconds(120), logger: logger),
            hosts: AcceptedHosts(of: self), security: security,
            maximumBodyLength: nodes.map(\.limits.maxBodyBytes).max() ?? 0,
            maximumRedisValueLength: nodes.map(\.limits.maxRedisValueBytes).max() ?? 0,
            maximumStreams: budget.maximumForwardedStreams(configured: nodes.map(\.limits.maxStreams)),
            eventLoopGroup: loops,
            logger: logger,
            onBound: { _ in onBound() })
    }
}
