/// Divides `limits.memory_bytes` among the memory pools of a process. All sizes are in bytes.
///
/// Each pool has a separate limit, so that one kind of client cannot starve another. Each HTTP port has separate pools,
/// so that a request that the control port forwards to the same node does not compete with itself for memory.
package struct MemoryPlan: Hashable, Sendable {
    /// The parts of a process that use memory.
    package struct Components: Hashable, Sendable {
        /// The size limit of the overlay (write buffer); 0 for a separate controller.
        let overlayBytes: Int
        package let httpPorts: Int
        package let redisListeners: Int
        let redisDatabases: Int

        package static let controller = Components(overlayBytes: 0, httpPorts: 1, redisListeners: 0, redisDatabases: 0)

        /// The maximum size of the overlay (write buffer). It is twice `overlayBytes`, because the overlay accepts
        /// records from peers up to that size.
        var writeBufferBytes: Int { 2 * overlayBytes }
        var redisCommandBytes: Int { redisDatabases * MemoryPlan.redisCommandBytesPerDatabase }
        package var minimumBytes: Int { total(\.minimum) }
        var preferredBytes: Int { total(\.preferred) }

        private func total(_ size: (Pool) -> Int) -> Int {
            writeBufferBytes + redisCommandBytes + httpPorts * (size(.requests) + size(.responses))
                + redisListeners * size(.redisBuffers) + (overlayBytes > 0 ? size(.backups) : 0)
        }
    }

    /// The smallest size at which a pool works, and its default size on a machine with enough memory.
    private struct Pool {
        let minimum: Int
        let preferred: Int

        static let requests = Pool(minimum: 16 << 20, preferred: 512 << 20)
        static let responses = Pool(minimum: 16 << 20, preferred: 256 << 20)
        static let backups = Pool(minimum: 16 << 20, preferred: 512 << 20)
        /// The buffers of a Redis listener. The minimum is large enough for the largest transaction or the largest
        /// reply of one connection.
        static let redisBuffers = Pool(minimum: 160 << 20, preferred: 256 << 20)
    }

    /// The memory that a leader needs to run the commands of one Redis database: 256 MiB for one request, because it
    /// runs one at a time, plus 64 MiB for the heap of one script.
    private static let redisCommandBytesPerDatabase = (256 + 64) << 20

    package let totalBytes: Int
    /// The memory for the requests of each HTTP port.
    package let requestBytes: Int
    package let responseBytes: Int
    /// The memory for the buffers of each Redis listener.
    package let redisBufferBytes: Int
    package let backupBytes: Int

    /// Sizes the pools for `components`.
    /// - Parameters:
    ///   - configured: the value of `memory_bytes`, if set. The default leaves half of the machine's memory for the
    ///     page cache and for allocations outside the pools.
    ///   - machineBytes: the container's limit or the physical memory; `nil` if unknown.
    package init(_ components: Components, configured: Int?, machineBytes: Int?) {
        let (minimum, preferred) = (components.minimumBytes, components.preferredBytes)
        totalBytes = max(minimum, configured ?? min(preferred, (machineBytes ?? .max) / 2))
        let scale = Double(totalBytes - minimum) / Double(preferred - minimum)
        func size(_ pool: Pool) -> Int { pool.minimum + Int(scale * Double(pool.preferred - pool.minimum)) }
        requestBytes = size(.requests)
        responseBytes = size(.responses)
        redisBufferBytes = size(.redisBuffers)
        backupBytes = size(.backups)
    }
}

extension MemoryPlan.Components {
    /// - Parameter redisDatabases: the database of each Redis listener.
    init(overlayBytes: Int, hasControlPort: Bool, redisDatabases: [String]) {
        self.init(
            overlayBytes: overlayBytes, httpPorts: hasControlPort ? 2 : 1, redisListeners: redisDatabases.count,
            redisDatabases: Set(redisDatabases).count)
    }

    package init(_ node: NodeConfiguration) {
        self.init(
            overlayBytes: node.limits.overlayBytes, hasControlPort: node.control != nil,
            redisDatabases: node.redis.map(\.database))
    }
}
