import KVController
import KVProtocols

@testable import KVNode
@testable import KVSimulator

/// Replaces the heartbeat link of a cluster with control ports: tries each address until one responds.
struct ControllerSearch {
    private static let timeout: UInt64 = 100_000

    let heartbeat: Heartbeat
    let process: NodeProcess
    let controller: ControllerHost
    let network: Network
    let time: Timeline
    let completion: (HeartbeatReply?) -> Void

    /// Recovering nodes come first, so that recoveries also race with a working controller.
    func start() {
        let status = process.core.systemReplica.statusBoard.status
        let recovering = controller.embedded.filter(\.isRecovering).map(\.process.name)
        let all = controller.embedded.map(\.process.name) + (status.map?.system == nil ? [ControllerHost.name] : [])
        let active = status.activeController.map { [$0.name] } ?? []
        ask((recovering + active + time.random.shuffled(all))[...])
    }

    private func ask(_ names: ArraySlice<String>) {
        guard let name = names.first else { return completion(nil) }
        guard !network.isCut(from: process.name, to: name) else {
            if time.random.chance(0.1) { time.after(time.duration(2_500)) { _ = deliver(to: name) } }
            return process.after(Self.timeout) { ask(names.dropFirst()) }
        }
        time.after(network.latency()) { arrive(names, deadline: time.now + 3 * Self.timeout) }
    }

    private func arrive(_ names: ArraySlice<String>, deadline: UInt64) {
        let name = names[names.startIndex]
        if controller[name]?.isBusy == true, time.now < deadline {
            return time.after(10_000) { arrive(names, deadline: deadline) }
        }
        let reply = deliver(to: name)
        let isLost = network.isCut(from: name, to: process.name)
        process.after(isLost ? Self.timeout : network.latency()) {
            if let reply, !isLost { completion(reply) } else { ask(names.dropFirst()) }
        }
    }

    private func deliver(to name: String) -> HeartbeatReply? {
        controller.lastHeartbeats[heartbeat.name] = time.now
        controller[name]?.overhear(heartbeat)
        let reply =
            name == ControllerHost.name ? controller.deliverToSeparate(heartbeat) : controller[name]?.deliver(heartbeat)
        if reply?.controller == nil { process.searchedAt = time.now }
        guard let map = reply?.map else { return reply }
        if reply?.isRelay == true { time.count(.relayedMaps) }
        // The founder may lose its first map in a crash, as long as no other node has seen it.
        if map.epoch > 1 || name != process.name { controller.record(map) }
        return reply
    }
}
