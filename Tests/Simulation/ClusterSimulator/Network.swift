import KVProtocols
import KVReplication

@testable import KVSimulator
@testable import KVTransport
import KVPeers

/// The listening processes and the partitions between their hosts.
final class Network {
    /// A fault of one direction of a peer link, which leaves its connection up.
    struct Impairment {
        var delay: UInt64 = 0
        var loses: (PeerMessage) -> Bool = { _ in false }
    }

    /// By the names of the sender and the receiver.
    var impairments: [[String]: Impairment] = [:]
    var listeners: [String: Endpoint] = [:]
    /// The bytes per second of each connection that is opened from now on; `nil` is unlimited.
    var bandwidth: UInt64?
    var tamperer: MessageMutator?
    /// The bytes that connections with a bandwidth have carried.
    fileprivate(set) var carriedBytes = 0
    /// The values that leaders have sent to followers.
    fileprivate(set) var proposedValues: Set<[UInt8]> = []
    private let time: Timeline
    private let meanLatency: UInt64
    private var cuts: [(from: String, to: String, until: UInt64)] = []

    init(_ time: Timeline, latency: UInt64) {
        self.time = time
        meanLatency = latency
    }

    func latency() -> UInt64 { time.random.around(time.random.chance(0.02) ? 10 * meanLatency : meanLatency) }

    func cut(from: String, to: String, for duration: UInt64) {
        cuts.append((from, to, time.now + duration))
        time.after(duration) { [self] in cuts.removeAll { $0.until <= time.now } }
    }

    func isCut(from: String, to: String) -> Bool { !cuts.isEmpty && cuts.contains { $0.from == from && $0.to == to } }
    func heal() { cuts = [] }
}

/// Replaces a process's `PeerNetwork`. As there, each direction has its own ordered connection, a link is up while both
/// are established, and each end notices a broken connection independently.
final class Endpoint: PeerLinks, @unchecked Sendable {
    private final class Connection {
        weak var sender: Link?
        weak var receiver: Link?
        /// The boot counters of both ends.
        var boots: (sender: UInt64, receiver: UInt64) = (0, 0)
        var copies: (sender: Bool, receiver: Bool) = (false, false)
        var isEstablished = false
        var inFlight: [(due: UInt64, messages: [PeerMessage])] = []
        var silentSince: UInt64?
        var wire: Wire?
    }

    private final class Link {
        unowned let owner: Endpoint
        let peer: NodeInfo
        var boots: PeerBootCounters
        var outgoing: Connection?
        var incoming: Connection?
        var isReported = false
        var mark: JournalMark?

        init(_ owner: Endpoint, _ peer: NodeInfo) {
            self.owner = owner
            self.peer = peer
            boots = PeerBootCounters(peer.boot)
        }
    }

    private static let silenceTimeout: UInt64 = 1_000_000

    var identity: NodeIdentity
    var onEvent: (PeerEvent) -> Void = { _ in }
    /// The transport shares the core's event loop, so a blocked core sends no keepalives.
    var blockedUntil: UInt64 = 0
    var copy: NodeHost.Copy?
    var isOfOldRelease = false
    private(set) var hasVoted = false
    private(set) var disconnections = 0
    private let time: Timeline
    private let network: Network
    private var links: [Link] = []
    private var isListening = false

    init(_ identity: NodeIdentity, network: Network, time: Timeline) {
        self.identity = identity
        self.network = network
        self.time = time
    }

    static func host(ofCopy name: String) -> String { "copy-\(name)" }

    private var host: String { copy == nil ? identity.name : Self.host(ofCopy: identity.name) }

    /// Closes all links, which are then dialled under another identity.
    func restart(as other: NodeIdentity) {
        identity = other
        links.forEach(drop)
    }

    var unreachable: [NodeID] { isListening ? links.filter { $0.outgoing == nil }.map(\.peer.id) : [] }

    func listen() {
        guard !isListening else { return }
        (isListening, network.listeners[host]) = (true, self)
        tick()
    }

    /// - Parameter isSilent: simulates a power cut, after which the peers get no sign that the connections are gone.
    func shutDown(isSilent: Bool) {
        (isListening, network.listeners[host]) = (false, nil)
        if !isSilent { links.forEach(drop) }
        links = []
    }

    func update(_ map: ClusterMap) {
        let old = links
        links = map.nodes.filter { $0.id != identity.node }.map { peer in
            let link = old.first { $0.peer.id == peer.id && $0.peer.incarnation == peer.incarnation }
            return link ?? Link(self, peer)
        }
        old.filter { link in !links.contains { $0 === link } }.forEach(drop)
    }

    /// Breaks one connection, if there is any.
    func resetConnection() {
        let connections = links.flatMap { [$0.outgoing, $0.incoming] }.compactMap { $0 }
        if !connections.isEmpty { close(time.random.pick(connections)) }
    }

    /// Redials, delivers the messages that a short partition delayed, and times out silent connections.
    func tick() {
        guard isListening else { return }
        for link in links {
            if let outgoing = link.outgoing {
                outgoing.wire?.tick()
                if outgoing.receiver == nil { checkSilence(outgoing) }
            } else {
                dial(link)
            }
            guard let incoming = link.incoming else { continue }
            Self.deliver(incoming)
            checkSilence(incoming)
        }
    }

    func send(_ messages: [PeerMessage], to node: NodeID) {
        guard let link = links.first(where: { $0.peer.id == node }), let connection = link.outgoing,
            connection.isEstablished
        else { return }
        for message in messages { record(message, to: node) }
        let messages = network.tamperer.map { messages.flatMap($0.alter) } ?? messages
        if let wire = connection.wire { wire.send(messages) } else { transmit(messages, over: connection) }
    }

    private func transmit(_ messages: [PeerMessage], over connection: Connection) {
        let impairment =
            network.impairments.isEmpty
            ? nil : connection.sender.flatMap { network.impairments[[identity.name, $0.peer.name]] }
        let messages = impairment.map { fault in messages.filter { !fault.loses($0) } } ?? messages
        let due = max(time.now + network.latency() + (impairment?.delay ?? 0), connection.inFlight.last?.due ?? 0)
        connection.inFlight.append((due, messages))
        time.after(due - time.now) { Self.deliver(connection) }
    }

    func remember(_ mark: JournalMark) { links.first { $0.peer.id == mark.node }?.mark = mark }

    private func record(_ message: PeerMessage, to node: NodeID) {
        switch message {
        case .machine(let partition, let header, let message):
            time.hash.add(message)
            switch message {
            case .preVoteGranted, .prepare, .promised, .accepted, .applied, .confirmed, .verified: hasVoted = true
            default: break
            }
            if case .accept(let key, let record) = message, !key.isOfRedis, let value = record.value {
                network.proposedValues.insert(value)
            }
            if case .register(let register) = message {
                let writes = register.entries.flatMap(\.writes).filter { !$0.key.isOfRedis }
                network.proposedValues.formUnion(writes.compactMap(\.record.value))
            }
            return time.trace(
                "  \(identity.node)>\(node) p\(partition) \(TraceFormat.text(header)) \(TraceFormat.text(message))")
        case .request(_, .operation): time.count(.forwards)
        case .request(_, .detour): time.count(.detours)
        case .reply(let id, .outcome(.rejected(.notLeader))) where id > 0: time.count(.redirects)
        default: break
        }
        time.trace("  \(identity.node)>\(node) \(message)")
    }

    private static func deliver(_ connection: Connection) {
        guard !connection.inFlight.isEmpty, let link = connection.receiver, link.incoming === connection,
            !link.owner.network.isCut(from: link.peer.name, to: link.owner.identity.name)
        else { return }
        while let first = connection.inFlight.first, first.due <= link.owner.time.now {
            connection.inFlight.removeFirst()
            link.owner.onEvent(.received(from: link.peer.id, first.messages))
        }
    }

    // MARK: Connections

    private func isReachable(_ other: Endpoint) -> Bool {
        max(blockedUntil, other.blockedUntil) < time.now + 200_000
            && !network.isCut(from: identity.name, to: other.identity.name)
    }

    private func dial(_ link: Link) {
        let name: String = link.peer.name
        let target: String = copy?.siblings.contains(name) == true ? Self.host(ofCopy: name) : name
        guard identity.cluster != 0, let other = network.listeners[target], isReachable(other) else { return }
        guard isOfOldRelease == other.isOfOldRelease, let back = other.link(to: identity),
            self.link(to: other.identity) === link
        else {
            return time.count(.rejectedGreetings)
        }
        let objection = back.boots.rejectionReason(
            forInbound: identity.boot, outboundBoot: back.outgoing?.boots.receiver,
            isOtherProcess: back.outgoing?.copies.receiver != (copy != nil))
        if objection != nil, let mark = back.mark {
            onEvent(.received(from: link.peer.id, [.journal(.lastKnownMark(mark))]))
        }
        guard objection == nil, link.boots.confirmOutbound(other.identity.boot) else {
            return time.count(.rejectedGreetings)
        }
        back.boots.record(inbound: identity.boot)
        other.closeOtherBoots(of: back)
        closeOtherBoots(of: link)
        if let replaced = back.incoming, replaced.sender !== link { close(replaced) }
        let connection = Connection()
        connection.boots = (identity.boot, other.identity.boot)
        connection.copies = (copy != nil, other.copy != nil)
        if link.incoming?.copies.sender != connection.copies.receiver { link.incoming.take().map(close) }
        (connection.sender, connection.receiver, link.outgoing, back.incoming) = (link, back, connection, connection)
        connection.wire = network.bandwidth.map { bandwidth in
            Wire(bytesPerSecond: bandwidth, time: time) { [weak self, weak connection] messages, bytes in
                guard let self, let connection, isListening else { return }
                network.carriedBytes += bytes
                if !messages.isEmpty { transmit(messages, over: connection) }
            }
        }
        Self.report(back)
        time.after(network.latency()) {
            connection.isEstablished = true
            connection.sender.map(Self.report)
        }
    }

    /// The identity checks of the transport's greeting.
    private func link(to other: NodeIdentity) -> Link? {
        guard other.cluster == identity.cluster else { return nil }
        return links.first { $0.peer.id == other.node && $0.peer.incarnation == other.incarnation }
    }

    private func closeOtherBoots(of link: Link) {
        if link.outgoing?.boots.receiver != link.boots.highest { link.outgoing.take().map(close) }
        if link.incoming?.boots.sender != link.boots.highest { link.incoming.take().map(close) }
        Self.report(link)
    }

    private func checkSilence(_ connection: Connection) {
        if let from = connection.sender?.owner, let to = connection.receiver?.owner, from.isReachable(to) {
            return connection.silentSince = nil
        }
        let since = connection.silentSince ?? time.now
        connection.silentSince = since
        if time.now >= since + Self.silenceTimeout { close(connection) }
    }

    private func drop(_ link: Link) {
        for case let connection? in [link.outgoing.take(), link.incoming.take()] { close(connection) }
        Self.report(link)
    }

    private func close(_ connection: Connection) {
        for link in [connection.sender, connection.receiver] {
            time.after(network.latency()) { [weak link] in
                guard let link else { return }
                if link.outgoing === connection { link.outgoing = nil }
                if link.incoming === connection { link.incoming = nil }
                Self.report(link)
            }
        }
    }

    private static func report(_ link: Link) {
        guard link.isReported != (link.outgoing?.isEstablished == true && link.incoming != nil) else { return }
        link.isReported.toggle()
        if !link.isReported { link.owner.disconnections += 1 }
        link.owner.time.trace("\(link.owner.identity.name) link to \(link.peer.name) up: \(link.isReported)")
        link.owner.onEvent(link.isReported ? .connected(link.peer.id) : .disconnected(link.peer.id))
    }
}
