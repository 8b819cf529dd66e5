import KVConfiguration
import KVHTTP
import KVSystem
import Logging

/// The memory and the open files that one server may use.
struct ResourceBudget: Sendable {
    /// The divisors that an embedded node applies to the machine's memory and open file limit, because its host
    /// application and other nodes need the rest. Even after the usual limit of 1,024 files is divided, an HTTP port
    /// allows more connections than `minimumStreams`.
    private static let sharedProcessDivisors = (memory: 4, files: 2)
    private static let preferredHTTPConnections = 4_096
    private static let preferredRedisConnections = 16_384
    /// The number of file descriptors reserved for the backend, the journal and the peer links.
    private static let reservedDescriptorCount = 512
    /// The lowest value to which `max_streams`, the limit on watches and other event streams, is reduced to fit the
    /// machine.
    private static let minimumStreams: Int = 128
    /// The largest `max_streams` that is used as configured. Larger values are reduced to fit the machine.
    private static let maximumUnadjustedStreams: Int = 4_096
    /// The machine memory required per allowed watch. It is over four times what a watch uses without TLS
    /// (docs/performance.md), so that most memory remains for other work.
    private static let machineBytesPerWatch: Int = 256 << 10

    let memory: MemoryPlan
    private let openFileLimit: Int
    /// Whether the server is embedded in an application.
    private let sharesProcess: Bool
    /// The parts of the server that use memory and file descriptors, such as its HTTP ports and Redis listeners.
    private let components: MemoryPlan.Components
    private let machineMemoryBytes: Int?

    /// Derives the budget from this machine's resources. Too little memory only causes a warning, because the budget is
    /// a ceiling that most workloads never reach.
    /// - Parameter memoryBytes: `limits.memory_bytes`.
    init(_ components: MemoryPlan.Components, memoryBytes: Int?, sharesProcess: Bool, logger: Logger) {
        let machine = MachineMemory.limitBytes
        self.init(
            components, memoryBytes: memoryBytes, sharesProcess: sharesProcess,
            machine: (machine, ProcessLimits.openFileLimit))
        guard let machine, memory.totalBytes > machine else { return }
        logger.warning(
            """
            the memory budget exceeds the available memory: heavy load can get this process killed; add memory, or \
            lower limits.memory_bytes or limits.overlay_bytes
            """, metadata: ["budget_bytes": "\(memory.totalBytes)", "available_bytes": "\(machine)"])
    }

    init(
        _ components: MemoryPlan.Components, memoryBytes: Int?, sharesProcess: Bool, machine: (bytes: Int?, files: Int)
    ) {
        let divisors = sharesProcess ? Self.sharedProcessDivisors : (memory: 1, files: 1)
        self.components = components
        machineMemoryBytes = machine.bytes.map { $0 / divisors.memory }
        memory = MemoryPlan(components, configured: memoryBytes, machineBytes: machineMemoryBytes)
        openFileLimit = machine.files / divisors.files
        self.sharesProcess = sharesProcess
    }

    /// The connection limit of one HTTP port. Additional connections wait until a connection closes. Without the limit,
    /// the server could run out of file descriptors, and then could not serve any client.
    var maximumHTTPConnections: Int {
        min(Self.preferredHTTPConnections, max(openFileLimit / 2, openFileLimit - Self.reservedDescriptorCount))
    }

    /// The connection limit of all Redis listeners together, taken from the file descriptors that HTTP does not need.
    var maximumRedisConnections: Int {
        min(
            Self.preferredRedisConnections,
            max(openFileLimit / 4, openFileLimit - Self.preferredHTTPConnections - Self.reservedDescriptorCount))
    }

    /// The number of file descriptors that are left when every listener is at its connection limit. `httpLimits` turns
    /// some of them into additional connections for watches.
    private var spareDescriptorCount: Int {
        let controlPortDescriptors: Int =
            (components.httpPorts - 1) * (maximumHTTPConnections + maximumHTTPConnections / 2)
        return max(
            0,
            openFileLimit - Self.reservedDescriptorCount - maximumHTTPConnections - controlPortDescriptors
                - (components.redisListeners > 0 ? maximumRedisConnections : 0))
    }

    /// A node's limit on open watches. If `configured` exceeds `maximumUnadjustedStreams`, it is reduced to fit the
    /// machine's memory and file descriptors. Watches may then use all spare file descriptors, plus a quarter of
    /// `maximumHTTPConnections`.
    func maximumWatches(configured: Int) -> Int {
        guard configured > Self.maximumUnadjustedStreams else { return configured }
        let machineLimit: Int = min(
            spareDescriptorCount + maximumHTTPConnections / 4, (machineMemoryBytes ?? .max) / Self.machineBytesPerWatch)
        return min(configured, max(Self.minimumStreams, machineLimit))
    }

    /// A controller's limit on event streams, such as the watches that it forwards to nodes. Each forwarded watch uses
    /// two file descriptors.
    /// - Parameter configured: each node's `max_streams`.
    func maximumForwardedStreams(configured: [Int]) -> Int {
        let guaranteed: Int = configured.reduce(0) {
            $0 + ($1 > Self.maximumUnadjustedStreams ? Self.minimumStreams : $1)
        }
        return max(
            guaranteed,
            min(configured.reduce(0, +), maximumHTTPConnections / 2, (openFileLimit - maximumHTTPConnections) / 2))
    }

    /// The limits of one HTTP port. Logs a message if the open file limit is low.
    /// - Parameter watches: the port gets this many additional connections, as far as file descriptors are available.
    func httpLimits(keepAlive: Duration, watches: Int = 0, logger: Logger) -> HTTPServerLimits {
        if maximumHTTPConnections < Self.preferredHTTPConnections {
            // An embedded node does not warn, because most host applications keep the usual limit of 1,024 files, and
            // their in-process calls need no connection.
            logger.log(
                level: sharesProcess ? .info : .warning,
                """
                low open file limit: clients beyond the connection limit must wait; raise the limit (ulimit -n, \
                LimitNOFILE)
                """,
                metadata: ["files": "\(openFileLimit)", "connections": "\(maximumHTTPConnections)"])
        }
        var limits = HTTPServerLimits(
            keepAlive: keepAlive, maximumConnections: maximumHTTPConnections + min(watches, spareDescriptorCount))
        (limits.maximumRequestBytes, limits.maximumResponseBytes) = (memory.requestBytes, memory.responseBytes)
        return limits
    }
}
