internal import AsyncHTTPClient
internal import KVSystem
internal import NIOCore
internal import NIOPosix
internal import NIOSSL
internal import Synchronization

/// The HTTP clients of one `Transport`, which own its connections. They shut down when the transport is released.
final class ConnectionPools: Sendable {
    private struct Key: Hashable {
        /// The index of the client's event loop in `DNSEventLoops`; `nil` for servers that are reached by IP address.
        let loopIndex: Int?
        let isForStreams: Bool
    }

    /// The total timeout for name resolution, connecting and the TLS handshake. A connection attempt continues after
    /// the request that started it has given up, and the next request gets the connection.
    private static let connectTimeout: TimeAmount = .seconds(10)
    /// The maximum number of connections to one server. Additional concurrent requests wait for a free one.
    private static let maximumConnectionsPerServer: Int = 64
    /// The maximum number of event streams to one server. It equals the number of TCP ports, so that the server's limit
    /// applies first and the caller receives a rejection with a reason.
    private static let maximumStreamsPerServer: Int = 65_535

    private let tlsSettings: TLSConfiguration?
    private let isTracingEnabled: Bool
    private let clients = Mutex<[Key: HTTPClient]>([:])

    init(tlsSettings: TLSConfiguration?, isTracingEnabled: Bool) {
        self.tlsSettings = tlsSettings
        self.isTracingEnabled = isTracingEnabled
    }

    deinit {
        // There is no caller to report the result of the shutdown to.
        for client in clients.locked({ Array($0.values) }) { client.shutdown { _ in } }
    }

    /// Returns the client for an address. A client for ordinary requests has a single event loop, as `sendOnce`
    /// requires.
    func client(for address: ServerAddress, isForStreams: Bool = false) -> HTTPClient {
        let key = Key(loopIndex: address.hostName.map(DNSEventLoops.index), isForStreams: isForStreams)
        return clients.locked { clients in
            if let client = clients[key] { return client }
            let shared: any EventLoopGroup = HTTPClient.defaultEventLoopGroup
            let group: any EventLoopGroup =
                key.loopIndex.map(DNSEventLoops.loop) ?? (isForStreams ? shared : shared.next())
            let client: HTTPClient = ConnectionSettings(
                connectTimeout: Self.connectTimeout,
                connectionsPerHost: isForStreams ? Self.maximumStreamsPerServer : Self.maximumConnectionsPerServer
            ).makeClient(on: group, tls: tlsSettings, isTracingEnabled: isTracingEnabled)
            clients[key] = client
            return client
        }
    }
}

/// Dedicated event loops for servers that are reached by host name. All clients in the process share these loops.
///
/// SwiftNIO resolves one name at a time on each loop. On the application's loops, a slow DNS lookup would therefore
/// delay the connections to other servers, and the application's own lookups.
private enum DNSEventLoops {
    private static let maximumLoops: Int = 16
    private static let maximumNames: Int = 4_096

    private static let indices = Mutex<[String: Int]>([:])
    private static let loops = Mutex<[Int: MultiThreadedEventLoopGroup]>([:])

    static func index(of name: String) -> Int {
        indices.locked { indices in
            if let index = indices[name] { return index }
            if indices.count == maximumNames { indices = [:] }
            let index: Int = indices.count % maximumLoops
            indices[name] = index
            return index
        }
    }

    static func loop(at index: Int) -> any EventLoopGroup {
        loops.locked { loops in
            let group: MultiThreadedEventLoopGroup = loops[index] ?? MultiThreadedEventLoopGroup(numberOfThreads: 1)
            loops[index] = group
            return group
        }
    }
}
