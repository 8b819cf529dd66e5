import Glibc
import KVConfiguration
import NIOCore
import NIOPosix

/// Recognizes this machine's addresses without using the network.
enum ThisMachine {
    /// Whether the host is a loopback address, the address of a network interface, or this machine's host name. Other
    /// names are not resolved, and count as other machines.
    static func hasAddress(_ address: NetworkAddress) -> Bool {
        if address.isLoopback || address.host.lowercased() == hostName { return true }
        guard let ipAddress = try? SocketAddress(ipAddress: address.host, port: 0).ipAddress,
            let devices = try? System.enumerateDevices()
        else { return false }
        return devices.contains { $0.address?.ipAddress == ipAddress }
    }

    /// Checks that the address is available by binding it and closing the socket.
    /// - Throws: the error that a server would get if it tried to listen on the address.
    static func checkCanListen(on address: NetworkAddress) async throws {
        let channel = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .bind(host: address.host, port: address.port).get()
        try await channel.close()
    }

    private static var hostName: String? {
        var name = [CChar](repeating: 0, count: 256)
        guard gethostname(&name, name.count - 1) == 0 else { return nil }
        return String(decoding: name.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self).lowercased()
    }
}
