import KVConfiguration
import KVHTTP
import KVSystem
import Logging

extension MemoryPlan {
    /// The plan for this machine. A machine that is too small only gets a warning, because the budget is a ceiling that
    /// most workloads never reach.
    init(_ demand: Demand, configured: Int?, logger: Logger) {
        let machine = MachineMemory.bytes
        self.init(demand, configured: configured, machineBytes: machine)
        guard let machine, totalBytes > machine else { return }
        logger.warning(
            """
            the memory budget exceeds the available memory: heavy load can get this process killed; add memory, or \
            lower limits.memory_bytes or limits.overlay_bytes
            """, metadata: ["budget_bytes": "\(totalBytes)", "available_bytes": "\(machine)"])
    }

    func httpLimits(keepAlive: Duration, logger: Logger) -> HTTPServerLimits {
        var limits = HTTPServerLimits(
            keepAlive: keepAlive, maximumConnections: ProcessLimits.connections(logger: logger))
        (limits.maximumRequestBytes, limits.maximumResponseBytes) = (requestBytes, responseBytes)
        return limits
    }
}
