internal import KVPeers
internal import KVProtocols
internal import KVSecurity
internal import Logging
internal import NIOCore
internal import NIOPosix

/// Manages all links of a node on one event loop: dials peers, accepts their connections, and reports the links' state.
/// A link is the pair of connections to and from one peer.
///
/// `@unchecked Sendable`: everything but the constants is used only on `loop`'s thread. Calls from other threads hop to
/// that thread first.
final class PeerHub: @unchecked Sendable {
    enum Phase {
        case idle, starting, running, closed
    }

    let loop: any EventLoop
    let settings: PeerNetworkSettings
    let certificates: ClusterCertificates?
    let linkState: SharedLinkState
    let nameResolver: PeerResolver
    let logger: Logger
    let onEvent: @Sendable (PeerEvent) -> Void

    var identity: NodeIdentity
    var level = ClusterLevel.oldestRunning
    var phase = Phase.idle
    var listener: (any Channel)?
    /// Completes once listening has succeeded or failed.
    var bindResult: EventLoopFuture<Int>?
    var ticker: RepeatedTask?
    var tickedAt = NIODeadline.now()
    var nextIdlePingsAt = NIODeadline.now()
    var links: [NodeID: PeerLink] = [:]
    /// Every open connection, by its channel.
    var connections: [ObjectIdentifier: PeerConnection] = [:]
    /// The dials in progress, by their `PeerHello.generation`.
    var dials: [UInt64: EventLoopFuture<any Channel>] = [:]
    var lastGeneration: UInt64 = PeerHello.firstGeneration()
    /// The work in progress on other threads, by task number.
    var backgroundTasks: [UInt64: EventLoopFuture<Void>] = [:]
    private var lastTaskNumber: UInt64 = 0
    private var recentRejections: [(text: String, until: NIODeadline)] = []

    init(
        identity: NodeIdentity, loop: any EventLoop, settings: PeerNetworkSettings, certificates: ClusterCertificates?,
        linkState: SharedLinkState, nameResolver: PeerResolver, logger: Logger,
        onEvent: @escaping @Sendable (PeerEvent) -> Void
    ) {
        self.identity = identity
        self.loop = loop
        self.settings = settings
        self.certificates = certificates
        self.linkState = linkState
        self.nameResolver = nameResolver
        self.logger = logger
        self.onEvent = onEvent
        nameResolver.onLookupFinished = { [weak self] host in self?.handleResolution(host) }
    }

    /// Whether this node has a node ID and a cluster. Without both, it has no peers.
    var hasIdentity: Bool { identity.cluster != 0 && identity.node.rawValue != 0 }

    // MARK: - Updates from the node

    func setPeers(_ addresses: [PeerAddress]) {
        guard phase != .closed else { return }
        var addressesByNode: [NodeID: PeerAddress] = [:]
        for address in addresses where address.node != identity.node { addressesByNode[address.node] = address }
        for (node, link) in links where addressesByNode[node] == nil { remove(link) }
        for address in addresses where addressesByNode[address.node] == address {
            if let link = links[address.node] {
                updateAddress(link, to: address)
            } else {
                let link = PeerLink(address, settings: settings)
                links[address.node] = link
                linkState.setOutbox(link.outbox, of: address.node)
                dial(link)
            }
        }
    }

    private func remove(_ link: PeerLink) {
        disconnect(link)
        links[link.address.node] = nil
        linkState.setOutbox(nil, of: link.address.node)
        linkState.setFailure(nil, of: link.address.node)
        link.scheduledRedial?.cancel()
        link.dialGeneration = nil
    }

    private func updateAddress(_ link: PeerLink, to address: PeerAddress) {
        let old = link.address
        link.address = address
        if old.incarnation != address.incarnation {
            link.bootCounters = PeerBootCounters(address.boot)
            disconnect(link)
        } else if old.host != address.host || old.port != address.port {
            link.redialDelay = settings.redialMinimum
            link.forgetAddresses()
            link.outgoing?.close()
        }
        if old != address {
            for case let connection? in [link.outgoing, link.incoming]
            where connection.isEstablished && !isCertified(connection, as: link) {
                connection.close()
            }
        }
        link.bootCounters.update(fromMap: address.boot)
        closeStaleConnections(of: link)
        if link.outgoing == nil, old != address { dial(link) }
    }

    func setIdentity(_ new: NodeIdentity) {
        guard phase != .closed, new != identity else { return }
        identity = new
        if let linkToSelf = links[new.node] { remove(linkToSelf) }
        for link in links.values {
            disconnect(link)
            dial(link)
        }
    }

    /// Closes both connections of a link.
    private func disconnect(_ link: PeerLink) {
        link.outgoing?.close()
        link.incoming?.close()
        reportStateChange(link)
    }

    /// Closes the link's connections to or from a process that is not the peer's current one. These are connections
    /// whose boot counter is not the highest seen, and an inbound connection from a process other than the one at the
    /// peer's address. A link must not combine connections of two processes, even if both still seem open.
    func closeStaleConnections(of link: PeerLink) {
        let boot: UInt64 = link.bootCounters.highest
        if let outgoing = link.outgoing, outgoing.isEstablished, outgoing.boot != boot { outgoing.close() }
        if let incoming = link.incoming, incoming.boot != boot || link.isFromDialedProcess(incoming.generation) == false
        {
            incoming.close()
        }
    }

    // MARK: - Events for the node

    func deliver(_ messages: [PeerMessage], on connection: PeerConnection) {
        guard let node = connection.node, links[node]?.incoming === connection else { return }
        onEvent(.received(from: node, messages))
    }

    func sendQueuedMessages(_ node: NodeID) { links[node]?.outgoing?.sendQueuedMessages() }

    /// Notifies the node if the link has come up or gone down since the last report.
    func reportStateChange(_ link: PeerLink) {
        guard link.isUp != link.isReportedUp else { return }
        link.isReportedUp = link.isUp
        let node = link.address.node
        linkState.setConnected(link.isReportedUp, node)
        logger.debug(
            "\(link.isReportedUp ? "peer connected" : "peer disconnected")", metadata: ["kv.peer_id": "\(node)"])
        updateFailure(link, now: .now())
        onEvent(link.isReportedUp ? .connected(node) : .disconnected(node))
    }

    /// Reports to the node and the log why a connection was rejected, unless the same reason was reported recently.
    func reportRejection(_ reason: String, level: Logger.Level = .warning) {
        linkState.updateCounters { $0.rejected += 1 }
        let now = NIODeadline.now()
        recentRejections.removeAll { $0.until <= now }
        guard !recentRejections.contains(where: { $0.text == reason }) else { return }
        if recentRejections.count >= 32 { recentRejections.removeFirst() }
        recentRejections.append((reason, now + TimeAmount(settings.rejectionReportInterval)))
        logger.log(level: level, "peer rejected", metadata: ["kv.reason": "\(reason)"])
        onEvent(.rejected(reason))
    }

    func countReceived(frameBytes bytes: Int, messages: Int, corrupt: Int) {
        linkState.updateCounters { counters in
            counters.framesIn += 1
            counters.bytesIn += UInt64(bytes)
            counters.messagesIn += UInt64(messages)
            counters.corrupt += UInt64(corrupt)
        }
    }

    /// Counts the messages decoded from a large frame. Its pieces and bytes were counted when they arrived.
    func countReceived(messages: Int, corrupt: Int) {
        linkState.updateCounters { counters in
            counters.messagesIn += UInt64(messages)
            counters.corrupt += UInt64(corrupt)
        }
    }

    /// Runs long work on another thread, and continues on the event loop with its result.
    func runInBackground<Value: Sendable>(
        _ work: @escaping @Sendable () -> Value, then completion: @escaping (Value) -> Void
    ) {
        lastTaskNumber += 1
        let number = lastTaskNumber
        let done = NIOThreadPool.singleton.runIfActive(eventLoop: loop, work)
        backgroundTasks[number] = done.map { _ in }
        done.assumeIsolated().whenComplete { result in
            self.backgroundTasks[number] = nil
            // The future fails only when the whole process is exiting.
            if case .success(let value) = result { completion(value) }
        }
    }

    func countSent(frames: Int, bytes: Int, messages: Int) {
        linkState.updateCounters { counters in
            counters.framesOut += UInt64(frames)
            counters.bytesOut += UInt64(bytes)
            counters.messagesOut += UInt64(messages)
        }
    }

    func handleMalformedInput(_ connection: PeerConnection, _ error: PeerCodecError) {
        linkState.updateCounters { $0.malformed += 1 }
        logger.warning(
            "peer connection closed: malformed message",
            metadata: ["kv.peer": "\(name(of: connection))", "kv.error": "\(error)"])
        // A peer with an incompatible version is sent the reason, because only an operator can fix the mismatch.
        if case .protocolVersion = error {
            let reason = "node \(identity.name) expected a different protocol: \(error)"
            reportRejection(reason)
            connection.close(sendingReason: connection.role == .accepted ? reason : nil)
        } else {
            connection.close()
        }
    }

    func handleConnectionError(_ connection: PeerConnection, _ error: any Error) {
        if case .dialled(let node) = connection.role, !connection.isEstablished, let link = links[node] {
            link.dialFailure = failureDescription(for: error)
        }
        logger.debug(
            "peer connection failed", metadata: ["kv.peer": "\(name(of: connection))", "kv.error": "\(error)"])
    }

    private func name(of connection: PeerConnection) -> String {
        connection.node.map(\.description) ?? connection.channel.remoteAddress?.description ?? "unknown"
    }
}
