import KVProtocols
import Synchronization

@testable import KVController
@testable import KVSimulatedStorage
@testable import KVSimulator

/// Runs the separate controller, routes calls to the active one, and checks every published map.
final class ControllerHost {
    static let name = "controller"

    /// The newest map that any controller process has published.
    private(set) var map: ClusterMap?
    private var core: ControllerCore?
    /// The separate controller's release, unless it is this one.
    private var oldRelease: OldRelease?
    private let backend = FakeBackend()
    private let time: Timeline
    private var published: [UInt64: ClusterMap] = [:]
    let scenario: Scenario
    var settings: ControllerSettings
    let clock: ControllerClock
    private(set) var embedded: [EmbeddedHost] = []
    /// Runs once, on the thread of the next embedded controller that writes its state.
    var beforeNextCommit: ((EmbeddedHost) -> Void)?

    /// When a heartbeat from each node name last reached any controller.
    var lastHeartbeats: [String: UInt64] = [:]
    /// Receives the previous and the new map.
    var onNewMap: (ClusterMap, ClusterMap) -> Void = { _, _ in }
    var afterTick: (ControllerCore) -> Void = { _ in }

    init(_ scenario: Scenario, time: Timeline) {
        self.scenario = scenario
        self.time = time
        oldRelease = scenario.oldRelease
        clock = ControllerClock(monotonic: { Int(time.now / 1_000) }, wall: { Int(time.wallMilliseconds) })
        settings = ControllerSettings(
            cluster: "simulated", partitions: scenario.partitions, policy: scenario.policy, nodes: scenario.names,
            heartbeatMilliseconds: Int(Scenario.heartbeatMilliseconds), failAfterMilliseconds: 1_300,
            replaceAfterMilliseconds: 700)
        settings.isolatesZones = scenario.profile == .zones
        time.every(100_000) { [self] in
            callSeparate {
                $0.tick(nowMilliseconds: Int(time.now / 1_000))
                afterTick($0)
            }
        }
    }

    subscript(name: String) -> EmbeddedHost? { embedded.first { $0.process.name == name } }

    var leader: EmbeddedHost? { embedded.first { $0.status.term != nil } }

    func attach(_ process: NodeProcess) {
        guard scenario.controlNames.contains(process.name) else { return }
        let mayCreateCluster = !scenario.hasSeparateController && process.name == scenario.names[0]
        embedded.append(EmbeddedHost(process, mayCreateCluster: mayCreateCluster, controller: self, time: time))
    }

    func detach(_ process: NodeProcess) {
        self[process.name]?.stop()
        embedded.removeAll { $0.process === process }
    }

    func start() {
        guard core == nil, scenario.hasSeparateController else { return }
        do {
            core = try ControllerCore(
                settings: settings, backend: backend, logger: TraceLog.logger(Self.name, time: time), clock: clock,
                random: Randomness(time.random.next()))
            if core?.isRetired != true, core?.clusterMap.map({ oldRelease?.downgraded($0) ?? $0 }) != map {
                time.fail(.durability, "the controller lost a published map in a restart")
            }
        } catch {
            time.fail(.durability, "the controller cannot start: \(error)")
        }
    }

    func crash() { core = nil }

    /// Stops the separate controller, and leaves the state that its old release would have stored.
    func upgrade() {
        crash()
        var store = ControllerStore(backend: backend)
        let stored: StoredState = try! store.load()
        try! store.save(stored.state!, map: stored.map.map(oldRelease.take()!.downgraded))
    }

    func deliverToSeparate(_ heartbeat: Heartbeat) -> HeartbeatReply? {
        func send(_ heartbeat: Heartbeat) -> HeartbeatReply? { callSeparate { try $0.heartbeat(heartbeat) } }
        guard let oldRelease else { return send(heartbeat) }
        return oldRelease.exchange(heartbeat, with: send)
    }

    func setDiskFull(_ isFull: Bool) {
        backend.state.withLock { $0.failures = Array(repeating: SimulatedDisk.full, count: isFull ? 1_000 : 0) }
    }

    /// Returns `nil` if the controller is down or rejects the call.
    @discardableResult
    func call<Value>(_ body: (ControllerCore) throws -> Value) -> Value? {
        guard map?.system != nil else { return callSeparate(body) }
        return leader?.call { try $0.activeCore().map(body) }
    }

    @discardableResult
    func callSeparate<Value>(_ body: (ControllerCore) throws -> Value) -> Value? {
        guard let core else { return nil }
        defer { check(core, of: oldRelease) }
        do {
            return try body(core)
        } catch {
            time.trace("the controller rejects a call: \(error)")
            return nil
        }
    }

    func check(_ core: ControllerCore, of release: OldRelease?) {
        for text in core.checkInvariants() { time.fail(.invariants, "controller: \(text)") }
        if let map = core.clusterMap { record(release?.downgraded(map) ?? map) }
    }

    func record(_ next: ClusterMap) {
        if let other = published.updateValue(next, forKey: next.epoch), other != next {
            time.fail(.invariants, "there are two maps of epoch \(next.epoch)")
        }
        guard next.epoch > map?.epoch ?? 0 else { return }
        if let map { onNewMap(map, next) }
        for membership in next.partitions where settings.isolatesZones {
            let zones: [String] = membership.members.compactMap { next.node($0)?.zone }
            if Set(zones).count < zones.count {
                time.fail(.invariants, "\(TraceFormat.text(membership)) repeats a zone")
            }
        }
        if map?.system?.isJoint == true, next.system?.isJoint == false { time.count(.systemMoves) }
        if let system = next.system { time.trace("map \(next.epoch): system \(TraceFormat.text(system))") }
        time.count(.moves, zip(map?.partitions ?? [], next.partitions).count { $0.isJoint && !$1.isJoint })
        time.hash.add(UInt64(next.checksum))
        time.trace(
            "map \(next.epoch): \(next.partitions.map(TraceFormat.text)) \(next.nodes.map { "\($0.name)=\($0.id)" })")
        map = next
    }
}
