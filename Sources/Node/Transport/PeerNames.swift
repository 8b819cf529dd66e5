internal import Glibc
internal import NIOCore
internal import KVSystem
internal import NIOPosix
internal import Synchronization

/// Looks up the names of peers: concurrently, because the name of a missing machine may take many seconds to fail, but
/// with only one look-up per name at a time.
///
/// `@unchecked Sendable`: everything but the constants is used only on `loop`'s thread.
final class PeerNames: @unchecked Sendable {
    /// The system's answer for a name. Ports are 0.
    enum Answer: Sendable {
        case found([SocketAddress])
        case failed(String)
    }

    /// Looks a name up. Blocks for as long as the system takes.
    typealias LookUp = @Sendable (_ host: String) -> Answer

    /// The maximum number of concurrent look-ups; others wait.
    private static let maximumThreads = 64
    /// How long an answer is valid: several peers may have the same name.
    private static let freshness = TimeAmount.milliseconds(500)

    private let loop: any EventLoop
    private let lookUp: LookUp
    /// Called with every name that has an answer.
    var onAnswer: (String) -> Void = { _ in }
    private var answers: [String: (answer: Answer, until: NIODeadline)] = [:]
    private var underWay: Set<String> = []
    private var waiting: [String] = []
    /// Whether the loop still accepts answers, because a thread that looks up a name can't be stopped.
    private let isOpen = Mutex(true)

    init(loop: any EventLoop, lookUp: @escaping LookUp = PeerNames.system) {
        self.loop = loop
        self.lookUp = lookUp
    }

    /// The known answer for the name; `nil` during a look-up, after which `onAnswer` is called.
    func answer(_ host: String) -> Answer? {
        if let known = answers[host] {
            if known.until > .now() { return known.answer }
            answers[host] = nil
        }
        guard !underWay.contains(host), !waiting.contains(host) else { return nil }
        waiting.append(host)
        startWaiting()
        return nil
    }

    private func startWaiting() {
        while underWay.count < Self.maximumThreads, !waiting.isEmpty {
            let host = waiting.removeFirst()
            underWay.insert(host)
            do {
                try WorkerThread.detach("kv-resolver") { [self, lookUp] in
                    let answer = lookUp(host)
                    isOpen.locked { isOpen in
                        if isOpen { loop.execute { self.take(answer, of: host) } }
                    }
                }
            } catch {
                loop.execute { self.take(.failed("cannot start a resolver thread"), of: host) }
            }
        }
    }

    private func take(_ answer: Answer, of host: String) {
        let now = NIODeadline.now()
        underWay.remove(host)
        answers = answers.filter { $0.value.until > now }
        answers[host] = (answer, now + Self.freshness)
        startWaiting()
        onAnswer(host)
    }

    /// Ignores all later answers.
    func close() {
        isOpen.locked { $0 = false }
        waiting = []
        onAnswer = { _ in }
    }

    /// A literal address, which needs no name server; without its port.
    static func literal(_ host: String) -> SocketAddress? {
        // This throws for a name, which is no error.
        try? SocketAddress(ipAddress: host, port: 0)
    }

    /// Asks the system, like every program: `/etc/hosts`, name servers, and other configured sources.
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

/// Known addresses in the form that SwiftNIO expects.
struct FoundAddresses: Resolver {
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
