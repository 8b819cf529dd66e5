import KVConfiguration
import KVHTTP
import KVSystem
import Logging

/// The memory and the open files that one server may use.
struct ResourceBudget: Sendable {
    /// A node inside another program plans as if the machine were this many times smaller, because its host and other
    /// nodes need the rest. With the usual 1,024 files, a port still has connections beyond the default `max_streams`.
    private static let guestDivisors = (memory: 4, files: 2)
    private static let wantedConnections = 4_096
    private static let wantedRedisConnections = 16_384
    /// The number of files for the backend, the journal and the other nodes.
    private static let internalFiles = 512

    let memory: MemoryPlan
    private let files: Int
    private let isGuest: Bool

    /// A machine that is too small only gets a warning, because the budget is a ceiling that most workloads never
    /// reach.
    /// - Parameter memoryBytes: `limits.memory_bytes`.
    init(_ demand: MemoryPlan.Demand, memoryBytes: Int?, isGuest: Bool, logger: Logger) {
        let machine = MachineMemory.bytes
        self.init(demand, memoryBytes: memoryBytes, isGuest: isGuest, machine: (machine, ProcessLimits.openFiles))
        guard let machine, memory.totalBytes > machine else { return }
        logger.warning(
            """
            the memory budget exceeds the available memory: heavy load can get this process killed; add memory, or \
            lower limits.memory_bytes or limits.overlay_bytes
            """, metadata: ["budget_bytes": "\(memory.totalBytes)", "available_bytes": "\(machine)"])
    }

    init(_ demand: MemoryPlan.Demand, memoryBytes: Int?, isGuest: Bool, machine: (bytes: Int?, files: Int)) {
        let divisors = isGuest ? Self.guestDivisors : (memory: 1, files: 1)
        memory = MemoryPlan(demand, configured: memoryBytes, machineBytes: machine.bytes.map { $0 / divisors.memory })
        (files, self.isGuest) = (machine.files / divisors.files, isGuest)
    }

    /// The limit for one HTTP port. Further connections wait until one ends, whereas a server that runs out of file
    /// descriptors serves nobody.
    var connections: Int { min(Self.wantedConnections, max(files / 2, files - Self.internalFiles)) }

    /// The limit for all Redis listeners together, from the files that HTTP does not need.
    var redisConnections: Int {
        min(Self.wantedRedisConnections, max(files / 4, files - Self.wantedConnections - Self.internalFiles))
    }

    func httpLimits(keepAlive: Duration, logger: Logger) -> HTTPServerLimits {
        if connections < Self.wantedConnections {
            // Most programs keep the usual limit of 1,024 files, and their own calls need no connection.
            logger.log(
                level: isGuest ? .info : .warning,
                """
                low open file limit: clients beyond the connection limit must wait; raise the limit (ulimit -n, \
                LimitNOFILE)
                """,
                metadata: ["files": "\(files)", "connections": "\(connections)"])
        }
        var limits = HTTPServerLimits(keepAlive: keepAlive, maximumConnections: connections)
        (limits.maximumRequestBytes, limits.maximumResponseBytes) = (memory.requestBytes, memory.responseBytes)
        return limits
    }
}
