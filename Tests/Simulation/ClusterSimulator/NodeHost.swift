import KVProtocols
import KVReplication

@testable import KVNode
@testable import KVSimulator

/// A machine that runs one node, with a supervisor that restarts it.
final class NodeHost: @unchecked Sendable {
    /// How a host that runs a copy of a node's data directory differs from that node.
    struct Copy {
        let isMoved: Bool
        /// The nodes whose copies it dials, as if it had learned their addresses from heartbeats.
        let siblings: [String]
    }

    let name: String
    var copy: Copy?
    /// The installed release, unless it is this one. It applies from the next start.
    var oldRelease: OldRelease?
    private(set) var drive: Drive
    private(set) var process: NodeProcess?
    private(set) var listener: RedisListener?
    private(set) var isLost = false
    private let scenario: Scenario
    private let controller: ControllerHost
    private let network: Network
    private let time: Timeline

    init(_ name: String, scenario: Scenario, controller: ControllerHost, network: Network, time: Timeline) {
        self.name = name
        self.scenario = scenario
        self.controller = controller
        self.network = network
        self.time = time
        oldRelease = scenario.oldRelease
        drive = Drive(scenario, host: name, time: time)
    }

    func start() {
        guard process == nil, !isLost else { return }
        time.trace("\(name) starts")
        let advertised: String = copy?.isMoved == true ? Endpoint.host(ofCopy: name) : name
        var settings = NodeSettings(
            name: name, clusterName: "simulated", policy: scenario.policy, partitions: scenario.partitions,
            address: "\(advertised):1", peerAddress: "\(advertised):2", zone: scenario.zone(of: name),
            backend: "fake",
            heartbeatMilliseconds: Scenario.heartbeatMilliseconds, version: "simulated")
        // With one key per range, a backup takes several steps.
        if scenario.keys.count > 10 { settings.machine.rangeKeys = 1 }
        // Transactions of three keys then count as large.
        if scenario.keys.count != 10 { settings.machine.maximumKeysPerVerification = 1 }
        if scenario.space != nil { settings.machine.maximumTransactionBytes /= SpaceScenario.scale }
        if scenario.profile == .listings { settings.machine.scaleTimeouts(by: name == "n2" ? 3 : 1) }
        settings.verifiesReads = scenario.verifiesReads
        settings.isolatesZones = scenario.profile == .zones
        if scenario.controlNames.contains(name) { settings.controlAddress = "\(advertised):3" }
        if scenario.redis != nil {
            settings.makeApplication = { [unowned self] in
                scenario.redis!.makeApplication($0, process: process!, time: time)
            }
        }
        do {
            let process = try NodeProcess(
                settings, as: oldRelease, scenario: scenario, drive: drive, network: network, time: time)
            self.process = process
            process.discardData = { [weak self] in self?.wipe(downFor: 0) }
            process.endpoint.copy = copy
            if copy == nil { controller.attach(process) }
            listener = scenario.redis.map {
                RedisListener(process, scenario: $0, partitions: scenario.partitions, time: time)
            }
            HeartbeatLoop(process: process, controller: controller, network: network, time: time).start()
        } catch let error as StorageError where error.code == .full {
            time.trace("\(name) cannot start: \(error)")
            time.after(300_000, start)
        } catch {
            time.fail(.durability, "\(name) cannot start: \(error)")
        }
    }

    func crash(losesPower: Bool = false, downFor duration: UInt64) {
        time.trace("\(name) stops for \(duration / 1_000) ms")
        listener = nil
        if let process = process.take() {
            if copy == nil { controller.detach(process) }
            process.kill(losesPower: losesPower)
        } else {
            drive.crash(losesPower: losesPower) {}
        }
        time.after(duration, start)
    }

    func lose() {
        isLost = true
        crash(downFor: 0)
    }

    func wipe(downFor duration: UInt64) {
        crash(downFor: duration)
        drive = Drive(scenario, host: name, time: time)
    }

    /// Restarts the node on another drive, and returns the previous one.
    func exchangeDrive(for other: Drive) -> Drive {
        crash(downFor: 1_000)
        defer { drive = other }
        return drive
    }

    func restartGracefully(downFor duration: UInt64) {
        process?.isHurried = true
        process?.put(
            .transferLeadership { [weak self] in
                self?.process?.put(.drainOperations { [weak self] in self?.stop(downFor: duration) })
            })
    }

    private func stop(downFor duration: UInt64) {
        guard let process else { return }
        process.after(4 * network.latency()) { [self] in
            process.endpoint.shutDown(isSilent: false)
            process.put(
                .stop { [self] error in
                    time.trace("\(name) closed its storage: \(error?.description ?? "ok")")
                    process.after(0) { self.crash(downFor: duration) }
                })
        }
    }
}
