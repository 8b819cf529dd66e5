import KVController
import KVProtocols
import Synchronization

@testable import KVSimulatedStorage
@testable import KVSimulator

/// Runs the real `ControllerCore`, and checks it after every call.
final class ControllerHost {
    static let name = "controller"

    /// The newest map that any controller process has published.
    private(set) var map: ClusterMap?
    private var core: ControllerCore?
    private let backend = FakeBackend()
    private let time: Timeline
    private let settings: ControllerSettings

    init(_ scenario: Scenario, time: Timeline) {
        self.time = time
        settings = ControllerSettings(
            cluster: "simulated", partitions: scenario.partitions, nodes: scenario.names,
            heartbeatMilliseconds: Int(Scenario.heartbeatMilliseconds), failAfterMilliseconds: 1_300,
            replaceAfterMilliseconds: 700)
        time.every(100_000) { [self] in call { $0.tick(nowMilliseconds: Int(time.now / 1_000)) } }
    }

    func start() {
        guard core == nil else { return }
        let clock = ControllerClock(
            monotonic: { [time] in Int(time.now / 1_000) }, wall: { [time] in Int(time.wallMilliseconds) })
        do {
            core = try ControllerCore(
                settings: settings, backend: backend, logger: TraceLog.logger(Self.name, time: time), clock: clock,
                random: Randomness(time.random.next()))
            if core?.clusterMap != map { time.fail(.durability, "the controller lost a published map in a restart") }
        } catch {
            time.fail(.durability, "the controller cannot start: \(error)")
        }
    }

    func crash() { core = nil }

    func setDiskFull(_ isFull: Bool) {
        backend.state.withLock { $0.failures = Array(repeating: SimulatedDisk.full, count: isFull ? 1_000 : 0) }
    }

    /// Returns `nil` if the controller is down or rejects the call.
    @discardableResult
    func call<Value>(_ body: (ControllerCore) throws -> Value) -> Value? {
        guard let core else { return nil }
        defer { check(core) }
        do {
            return try body(core)
        } catch {
            time.trace("the controller rejects a call: \(error)")
            return nil
        }
    }

    private func check(_ core: ControllerCore) {
        for text in core.checkInvariants() { time.fail(.invariants, "controller: \(text)") }
        guard let next = core.clusterMap, next.epoch != map?.epoch else { return }
        time.count(.moves, zip(map?.partitions ?? [], next.partitions).count { $0.isJoint && !$1.isJoint })
        time.hash.add(UInt64(next.checksum))
        time.trace("map \(next.epoch): \(next.partitions.map(Words.text)) \(next.nodes.map { "\($0.name)=\($0.id)" })")
        map = next
    }
}
