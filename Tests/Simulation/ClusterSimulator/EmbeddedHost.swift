import KVDocuments
import KVProtocols

@testable import KVController
@testable import KVNode
@testable import KVSimulatedStorage
@testable import KVSimulator

/// Runs the real `EmbeddedCore` of one process.
///
/// The controller blocks its thread on the system partition. Here a blocked call runs the timeline recursively until it
/// has its response, so the rest of the cluster continues, including other controllers.
final class EmbeddedHost: SystemPartition, @unchecked Sendable {
    let process: NodeProcess
    private(set) var isBusy = false
    var isRecovering = false
    private var core: EmbeddedCore?
    private var standby: Standby
    private unowned let controller: ControllerHost
    private let time: Timeline

    init(_ process: NodeProcess, mayCreateCluster: Bool, controller: ControllerHost, time: Timeline) {
        self.process = process
        self.controller = controller
        self.time = time
        standby = Standby(hostNodeName: process.name, settings: controller.settings, clock: controller.clock)
        core = EmbeddedCore(
            name: process.name, settings: controller.settings, isFounder: mayCreateCluster, system: self,
            logger: TraceLog.logger("\(process.name) controller", time: time), clock: controller.clock,
            transferLeadership: { node in process.put(.perform { $0?.systemReplica.transferLeadership(to: node) }) },
            makeRandom: { Randomness(time.random.next()) })
        tick()
    }

    var status: SystemStatus {
        var status: SystemStatus = process.core.systemReplica.statusBoard.status
        if process.oldRelease != nil { status.map?.level = ClusterLevel.newest }
        return status
    }

    var hasDetectedCluster: Bool { core?.hasDetectedCluster ?? false }

    /// Simulated addresses never change.
    func recordPeerAddress(_ heartbeat: Heartbeat) {}

    func recordDrop(of node: NodeID, by witness: NodeID) {
        process.put(.perform { $0?.recordDrop(of: node, by: witness) })
    }

    /// As in `EmbeddedController.heartbeat`.
    func overhear(_ heartbeat: Heartbeat) {
        guard isBusy || core?.isLeading != true || status.term == nil else { return }
        do { try standby.recordHeartbeat(heartbeat, status) } catch { report(error) }
    }

    func standbyState() -> StateDocument? {
        do { return try standby.core(for: status)?.snapshot() } catch { report(error) }
        return nil
    }

    /// A node logs this error and continues. It is expected only after a message was tampered with.
    private func report(_ error: StorageError) { time.fail(.health, "the standby of \(process.name) failed: \(error)") }

    func stop() { core = nil }

    /// Returns `nil` if the process is down or busy, or rejects the call.
    @discardableResult
    func call<Value>(_ body: (EmbeddedCore) throws -> Value?) -> Value? {
        guard let core, !isBusy else { return nil }
        isBusy = true
        defer { isBusy = false }
        do {
            let value = try body(core)
            return process.isAlive ? value : nil
        } catch {
            time.trace("\(process.name) rejects a call: \(error)")
            return nil
        }
    }

    func deliver(_ heartbeat: Heartbeat) -> HeartbeatReply? {
        func send(_ heartbeat: Heartbeat) -> HeartbeatReply? { call { try $0.heartbeat(heartbeat) } }
        guard let release = process.oldRelease else { return send(heartbeat) }
        return release.exchange(heartbeat, with: send)
    }

    func run(_ request: SystemRequest) -> SystemResponse {
        guard let level = process.oldRelease?.level else { return runAndRecord(request) }
        switch request {
        case .compareAndSwap(SystemPersistence.headRecordNumber, let value, let version):
            let head: [UInt8] = OldRelease.head(value, atLevel: level)
            return runAndRecord(.compareAndSwap(SystemPersistence.headRecordNumber, head, version))
        case .create(SystemPersistence.headRecordNumber, let value, let ballot):
            let head: [UInt8] = OldRelease.head(value, atLevel: level)
            return runAndRecord(.create(SystemPersistence.headRecordNumber, head, ballot))
        case .read(SystemPersistence.headRecordNumber):
            let response: SystemResponse = runAndRecord(request)
            guard case .value(let value, let version) = response else { return response }
            return .value(OldRelease.head(value, atLevel: ClusterLevel.newest), version)
        default: return runAndRecord(request)
        }
    }

    private func runAndRecord(_ request: SystemRequest) -> SystemResponse {
        guard case .compareAndSwap(SystemPersistence.headRecordNumber, let value, _) = request else {
            return wait(for: request)
        }
        controller.beforeNextCommit.take()?(self)
        let response = wait(for: request)
        switch response {
        case .written: controller.record((try! StateCoding.decode(value) as SystemPersistence.Head).map)
        case .unknown: time.count(.unknownCommits)
        default: time.count(.rejectedCommits)
        }
        return response
    }

    private func wait(for request: SystemRequest) -> SystemResponse {
        nonisolated(unsafe) var response: SystemResponse?
        process.put(.perform { $0?.systemReplica.submit(request) { response = $0 } })
        time.run(for: (SystemRequests.timeout + 500) * 1_000) { response != nil || !process.isAlive }
        return response ?? .unknown
    }

    private func tick() {
        process.after(100_000) { [self] in
            tick()
            call { core -> Void? in
                core.tick()
                guard !isRecovering, let active = core.activeCore() else { return nil }
                controller.check(active, of: process.oldRelease)
                return controller.afterTick(active)
            }
        }
    }
}
