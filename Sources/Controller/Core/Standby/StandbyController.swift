package import KVProtocols
import KVSystem
import Logging

/// Runs a `Standby`, which reports the cluster's status while no controller is available. The standby has its own
/// queue, so that a status request never waits for a controller that is blocked on a disk.
package actor StandbyController {
    private var standby: Standby
    private var isFailureLogged: Bool = false
    private let controllerExecutor: QueueExecutor
    private let status: @Sendable () -> SystemStatus
    private let logger: Logger
    private let executor = QueueExecutor(label: "kv.standby")

    nonisolated package var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }

    /// - Parameter controllerExecutor: the executor of the controller in this process, which is checked for stalls.
    init(
        hostNodeName: String?, settings: ControllerSettings, watching controllerExecutor: QueueExecutor, logger: Logger,
        status: @escaping @Sendable () -> SystemStatus
    ) {
        standby = Standby(hostNodeName: hostNodeName, settings: settings, clock: .system)
        self.controllerExecutor = controllerExecutor
        self.logger = logger
        self.status = status
    }

    nonisolated package var isControllerStalled: Bool { controllerExecutor.isStalled }

    /// The result of a call to the controller; `nil` if the controller is stalled, or the call does not return
    /// within 2 s.
    nonisolated package func callUnlessStalled<Value: Sendable>(_ call: @escaping @Sendable () async throws -> Value)
        async throws -> Value?
    {
        guard !controllerExecutor.isStalled else { return nil }
        return try await withThrowingTaskGroup(of: Value?.self) { group in
            defer { group.cancelAll() }
            group.addTask { try await abandonable(call) }
            group.addTask {
                try await Task.sleep(for: .milliseconds(QueueExecutor.stallMilliseconds))
                return nil
            }
            return try await group.next() ?? nil
        }
    }

    /// See `Standby.recordHeartbeat`.
    package func recordHeartbeat(_ heartbeat: Heartbeat) {
        do { try standby.recordHeartbeat(heartbeat, status()) } catch { logFailureOnce(error) }
    }

    /// A read-only controller for one request; see `Standby.core`.
    package func readOnlyController() -> Controller? {
        do {
            return try standby.core(for: status()).map {
                Controller(Controller.SharedCore(core: $0, executor: executor))
            }
        } catch {
            logFailureOnce(error)
            return nil
        }
    }

    private func logFailureOnce(_ error: StorageError) {
        if !isFailureLogged { logger.error("failed to read the saved cluster map", metadata: ["error": "\(error)"]) }
        isFailureLogged = true
    }
}
