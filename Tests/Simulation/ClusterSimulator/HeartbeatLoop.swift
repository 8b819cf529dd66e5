import KVController
import KVProtocols

@testable import KVNode
@testable import KVSimulator

/// Carries the heartbeats of one process, in the order of `Node.run` and `Node.runHeartbeatLoop`.
struct HeartbeatLoop: @unchecked Sendable {
    private static let timeout: UInt64 = 2_000_000

    let process: NodeProcess
    let controller: ControllerHost
    let network: Network
    let time: Timeline

    func start() { process.put(.whenDurable { if $0 { beat() } }) }

    private func beat() {
        process.put(
            .report { report in
                var heartbeat = process.exchange.heartbeat(from: report)
                if let release = process.oldRelease { heartbeat.level = release.level }
                heartbeat.unreachable = process.endpoint.unreachable
                heartbeat = network.tamperer?.alter(heartbeat) ?? heartbeat
                if process.exchange.session.holdingsRecipient != nil {
                    heartbeat.holdings = CoreReporter.holdings(of: process.core)
                }
                guard !process.isMuted else { return rest(100) }
                if controller.scenario.profile.hasControlPorts { search(heartbeat) } else { send(heartbeat) }
            })
    }

    private func search(_ heartbeat: Heartbeat) {
        var heartbeat = heartbeat
        if heartbeat.mapEpoch == 0, controller[process.name]?.hasDetectedCluster == true {
            heartbeat.hasDetectedCluster = true
        }
        contactDroppedNodes(with: heartbeat)
        let holdingsRecipient = process.exchange.session.holdingsRecipient
        ControllerSearch(heartbeat: heartbeat, process: process, controller: controller, network: network, time: time) {
            reply in
            guard let reply else { return fail(retryingAfter: 100) }
            process.respondedAt = time.now
            process.exchange.session.markHoldingsDelivered(holdingsRecipient)
            process.put(.perform { if let core = $0 { apply(reply, to: core) } })
        }.start()
    }

    /// Stands in for `ClusterBeacon`.
    private func contactDroppedNodes(with heartbeat: Heartbeat) {
        guard let map = process.core.cluster.map, map.system != nil else { return }
        for node in map.dropped ?? [] where !network.isCut(from: process.name, to: node.name) {
            time.after(network.latency()) { controller[node.name]?.call { try $0.heartbeat(heartbeat) } }
        }
    }

    private func send(_ heartbeat: Heartbeat) {
        let holdingsRecipient = process.exchange.session.holdingsRecipient
        guard !network.isCut(from: process.name, to: ControllerHost.name) else {
            // The request may still arrive, even after later ones or after a restart of its sender.
            if time.random.chance(0.5) {
                time.after(time.duration(2_500)) { _ = deliver(heartbeat) }
            }
            return process.after(Self.timeout) { fail(retryingAfter: 0) }
        }
        time.after(network.latency()) {
            guard let reply = deliver(heartbeat) else { return fail(retryingAfter: nil) }
            guard !network.isCut(from: ControllerHost.name, to: process.name) else {
                return process.after(Self.timeout) { fail(retryingAfter: 0) }
            }
            process.after(network.latency()) {
                process.exchange.session.markHoldingsDelivered(holdingsRecipient)
                process.put(.perform { if let core = $0 { apply(reply, to: core) } })
            }
        }
    }

    private func deliver(_ heartbeat: Heartbeat) -> HeartbeatReply? {
        controller.lastHeartbeats[heartbeat.name] = time.now
        return controller.deliverToSeparate(heartbeat)
    }

    private func fail(retryingAfter milliseconds: Int?) {
        if process.isAlive { updateLinks(after: nil) }
        rest(milliseconds)
    }

    private func updateLinks(after reply: HeartbeatReply?) {
        process.exchange.copyGuard.updateLinkIdentity(process.core.cluster.identity, after: reply).map(
            process.endpoint.restart)
    }

    private func apply(_ reply: HeartbeatReply, to core: NodeCore) {
        let reply = network.tamperer?.alter(reply) ?? reply
        let step = process.exchange.apply(reply, to: core)
        if reply.controller != nil { process.hasReachedController = true }
        updateLinks(after: reply)
        switch step {
        case .ignored: rest(reply.nextMilliseconds)
        case .wait(let milliseconds): rest(milliseconds)
        case .replaced where process.drive.wasRestored || process.drive.isAbandoned:
            process.after(0, process.discardData)
        case .replaced: time.fail(.durability, "\(process.name) was told to discard its data: \(reply.reason)")
        case .accepted: install(reply.map) { rest(reply.nextMilliseconds) }
        case .newIdentity(let identity):
            process.put(
                .whenDurable { isDurable in
                    guard isDurable else { return rest(nil) }
                    process.endpoint.identity = identity
                    install(reply.map) { beat() }
                })
        }
    }

    private func install(_ map: ClusterMap?, then next: @escaping @Sendable () -> Void) {
        guard let map else { return next() }
        process.put(
            .perform { core in
                if let core, let identity = process.exchange.install(map, in: core) {
                    process.endpoint.identity = identity
                    process.endpoint.update(map)
                }
                next()
            })
    }

    private func rest(_ milliseconds: Int?) {
        process.after(0) { if !process.core.shutdown.hasBegun { process.endpoint.listen() } }
        wait(until: time.now + (milliseconds.map { UInt64($0) } ?? Scenario.heartbeatMilliseconds) * 1_000)
    }

    private func wait(until end: UInt64) {
        process.after(50_000) {
            guard process.isHurried || time.now >= end else { return wait(until: end) }
            process.isHurried = false
            beat()
        }
    }
}
