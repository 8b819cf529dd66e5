internal import Glibc
internal import NIOCore
internal import KVSystem
internal import NIOPosix
internal import Synchronization

/// Resolves the host names of peers. Lookups run concurrently, because looking up a machine that does not exist may
/// take many seconds to fail. Each name has only one lookup at a time.
///
/// `@unchecked Sendable`: everything but the constants is used only on `loop`'s thread.
final class PeerResolver: @unchecked Sendable {
    /// The result of a lookup. The addresses have port 0.
    enum Resolution: Sendable {
        case found([SocketAddress])
        case failed(String)
    }

    /// Resolves a name. Blocks for as long as the system's resolver takes.
    typealias LookUp = @Sendable (_ host: String) -> Resolution

    /// The maximum number of concurrent lookups. Further ones wait.
    private static let maximumThreads = 64
    /// How long a result is cached. The cache lets peers with the same host name share one lookup.
    private static let cacheLifetime = TimeAmount.milliseconds(500)

    private let loop: any EventLoop
    private let lookUp: LookUp
    /// Called with each name whose lookup has finished.
    var onLookupFinished: (String) -> Void = { _ in }
    private var cache: [String: (response: Resolution, until: NIODeadline)] = [:]
    private var runningHosts: Set<String> = []
    private var queuedHosts: [String] = []
    /// Whether the loop still accepts results. A thread that is resolving a name cannot be stopped, so its result may
    /// arrive after `close`.
    private let isOpen = Mutex(true)

    init(loop: any EventLoop, lookUp: @escaping LookUp = PeerResolver.system) {
        self.loop = loop
        self.lookUp = lookUp
    }

    /// Returns the cached result for the name. If there is none, starts a lookup unless one is pending, and returns
    /// `nil`; `onLookupFinished` is called when the lookup finishes.
    func cachedResultOrStartLookup(_ host: String) -> Resolution? {
        if let cached = cache[host] {
            if cached.until > .now() { return cached.response }
            cache[host] = nil
        }
        guard !runningHosts.contains(host), !queuedHosts.contains(host) else { return nil }
        queuedHosts.append(host)
        startQueuedLookups()
        return nil
    }

    private func startQueuedLookups() {
        while runningHosts.count < Self.maximumThreads, !queuedHosts.isEmpty {
            let host = queuedHosts.removeFirst()
            runningHosts.insert(host)
            do {
                try WorkerThread.detach("kv-resolver") { [self, lookUp] in
                    let response = lookUp(host)
                    isOpen.locked { isOpen in
                        if isOpen { loop.execute { self.finishLookup(response, of: host) } }
                    }
                }
            } catch {
                loop.execute { self.finishLookup(.failed("cannot start a resolver thread"), of: host) }
            }
        }
    }

    private func finishLookup(_ response: Resolution, of host: String) {
        let now = NIODeadline.now()
        runningHosts.remove(host)
        cache = cache.filter { $0.value.until > now }
        cache[host] = (response, now + Self.cacheLifetime)
        startQueuedLookups()
        onLookupFinished(host)
    }

    /// Drops the queued lookups, and ignores the results of the running ones.
    func close() {
        isOpen.locked { $0 = false }
        queuedHosts = []
        onLookupFinished = { _ in }
    }

    /// Parses an IP address, which needs no lookup. The port is 0.
    static func parseIPAddress(_ host: String) -> SocketAddress? {
        // This throws for a host name, which is not an error here.
        try? SocketAddress(ipAddress: host, port: 0)
    }

    /// Uses the system's resolver: `/etc/hosts`, name servers, and other configured sources.
    static let system: LookUp = { host in
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        let code = getaddrinfo(host, nil, &hints, &list)
        guard code == 0 else { return .failed(String(cString: gai_strerror(code)).lowercased()) }
        defer { freeaddrinfo(list) }
        var found: [SocketAddress] = []
        var next = list
        while let entry = next?.pointee {
            if let address = entry.ai_addr {
                let raw = UnsafeRawPointer(address)
                switch entry.ai_family {
                case AF_INET: found.append(SocketAddress(raw.loadUnaligned(as: sockaddr_in.self)))
                case AF_INET6: found.append(SocketAddress(raw.loadUnaligned(as: sockaddr_in6.self)))
                default: break
                }
            }
            next = entry.ai_next
        }
        return found.isEmpty ? .failed("the peer has no address") : .found(found)
    }
}

/// A SwiftNIO `Resolver` that returns addresses which are already known.
struct StaticResolver: Resolver {
    let loop: any EventLoop
    let addresses: [SocketAddress]

    func initiateAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
        loop.makeSucceededFuture(addresses.filter { $0.protocol == .inet })
    }

    func initiateAAAAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
        loop.makeSucceededFuture(addresses.filter { $0.protocol == .inet6 })
    }

    func cancelQueries() {}
}
