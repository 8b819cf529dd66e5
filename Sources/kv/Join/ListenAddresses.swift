import KVConfiguration
import NIOCore
import NIOPosix

/// Chooses and checks the addresses of a joining node.
struct ListenAddresses {
    private static let fallbackPortCount = 500

    /// The addresses of other nodes. They stay reserved even while those nodes are down.
    let reservedAddresses: Set<String>

    static func address(host: String, port: Int) -> NetworkAddress? {
        NetworkAddress(host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)")
    }

    /// Returns this machine's address on the route to `server`. Finds it by connecting a UDP socket, which sends
    /// nothing.
    static func localHost(towards server: NetworkAddress) async throws -> String {
        if server.isLoopback { return server.host }
        let channel = try await DatagramBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .connect(host: server.host, port: server.port).get()
        let host = channel.localAddress?.ipAddress
        try await channel.close()
        guard let host else { throw CommandFailure(.error, "cannot determine this machine's address; set --listen") }
        return host
    }

    /// Returns a free address on `host`. Uses `preferredPort` if it is free, except on loopback. Otherwise picks a
    /// random port from the `fallbackPortCount` ports that start at `firstFallbackPort`, so that nodes that start
    /// together rarely collide.
    func freeAddress(on host: String, preferring preferredPort: Int, firstFallbackPort: Int) async throws
        -> NetworkAddress
    {
        // Skip the preferred port on loopback, where other joining nodes and other clusters share the machine.
        let isLoopback = Self.address(host: host, port: preferredPort)?.isLoopback == true
        var problem = "it is not a valid host"
        for port in (isLoopback ? [] : [preferredPort])
            + (firstFallbackPort..<firstFallbackPort + Self.fallbackPortCount).shuffled()
        {
            guard let address = Self.address(host: host, port: port) else { break }
            guard let reason = await self.unavailabilityReason(listen: address, advertise: address) else {
                return address
            }
            problem = reason
        }
        throw CommandFailure(.error, "cannot find a free port on \(host): \(problem); set --listen")
    }

    func requireAvailable(_ node: NodeConfiguration) async throws {
        var pairs = [(node.listen, node.advertise), (node.peerListen, node.peerAdvertise)]
        if let control = node.control { pairs.append((control.listen, control.advertise)) }
        pairs += node.redis.map { ($0.listen, $0.advertise) }
        for (listen, advertise) in pairs {
            guard let problem = await unavailabilityReason(listen: listen, advertise: advertise) else { continue }
            throw CommandFailure(.error, "cannot join: \(problem); choose another address")
        }
    }

    private func unavailabilityReason(listen: NetworkAddress, advertise: NetworkAddress) async -> String? {
        if reservedAddresses.contains(advertise.description) { return "\(advertise) belongs to another node" }
        do {
            try await ThisMachine.checkCanListen(on: listen)
            return nil
        } catch {
            return "cannot listen on \(listen) (\(error))"
        }
    }
}
