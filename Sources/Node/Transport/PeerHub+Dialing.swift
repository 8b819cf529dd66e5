internal import KVPeers
internal import KVProtocols
internal import Logging
internal import NIOCore
internal import NIOPosix

/// Resolves and dials peers, and retries until there is a link.
extension PeerHub {
    func dial(_ link: PeerLink) {
        guard phase == .running, hasIdentity, link.dialGeneration == nil, link.outgoing == nil,
            links[link.address.node] === link
        else { return }
        link.scheduledRedial?.cancel()
        link.scheduledRedial = nil
        lastGeneration += 1
        let generation = lastGeneration
        link.dialGeneration = generation
        if let literal = PeerResolver.parseIPAddress(link.address.host) { return connect(link, [literal]) }
        link.isResolvingHost = true
        if let response = nameResolver.cachedResultOrStartLookup(link.address.host) {
            return handleResolution(link, response)
        }
        guard link.lastReachedAddress ?? link.lastInboundAddress != nil else { return }
        loop.assumeIsolated().scheduleTask(in: TimeAmount(settings.dnsTimeout)) {
            guard link.dialGeneration == generation, link.isResolvingHost else { return }
            self.connect(link, self.lastKnownAddresses(link))
        }
    }

    /// Connects the links that were waiting for this host name to be resolved.
    func handleResolution(_ host: String) {
        for link in links.values where link.isResolvingHost && link.address.host == host {
            if let response = nameResolver.cachedResultOrStartLookup(host) { handleResolution(link, response) }
        }
    }

    /// Connects to the addresses that a name resolved to, or to the last working addresses if resolution failed. DNS
    /// may also be slow to reflect that a peer has moved, so every second attempt uses the address where the peer was
    /// last seen.
    private func handleResolution(_ link: PeerLink, _ response: PeerResolver.Resolution) {
        let lastKnownAddresses = lastKnownAddresses(link)
        switch response {
        case .found(let addresses):
            link.resolutionFailure = nil
            connect(link, link.failedDialCount % 2 == 1 && !lastKnownAddresses.isEmpty ? lastKnownAddresses : addresses)
        case .failed(let cause):
            link.resolutionFailure = cause
            if lastKnownAddresses.isEmpty {
                handleDialFailure(link, cause)
            } else {
                connect(link, lastKnownAddresses)
            }
        }
    }

    /// Returns at most one address to try instead of a DNS result: where this node last reached the peer, or where the
    /// peer last connected from. If their IP addresses differ, the choice alternates as dials fail. `connect` replaces
    /// the port, because a peer connects from a random port, but listens on the port in the cluster map.
    private func lastKnownAddresses(_ link: PeerLink) -> [SocketAddress] {
        guard let lastReached = link.lastReachedAddress else { return link.lastInboundAddress.map { [$0] } ?? [] }
        guard let lastSeen = link.lastInboundAddress, lastSeen.ipAddress != lastReached.ipAddress else {
            return [lastReached]
        }
        return link.failedDialCount % 4 < 2 ? [lastSeen] : [lastReached]
    }

    private func connect(_ link: PeerLink, _ addresses: [SocketAddress]) {
        guard let generation = link.dialGeneration else { return }
        link.isResolvingHost = false
        let address = link.address
        let targets = addresses.map { found in
            var target = found
            target.port = address.port
            return target
        }
        let node = address.node
        let connectFuture = ClientBootstrap(group: loop)
            .connectTimeout(TimeAmount(settings.connectTimeout * settings.timeoutScale))
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            // Keep the buffer small, because heartbeats cannot overtake the data that the channel has buffered.
            .channelOption(.writeBufferWaterMark, value: .init(low: 64 << 10, high: 128 << 10))
            .channelInitializer { channel in self.prepare(channel, role: .dialled(node)) }
            .resolver(StaticResolver(loop: loop, addresses: targets))
            .connect(host: address.host, port: address.port)
        dials[generation] = connectFuture
        connectFuture.assumeIsolated().whenComplete { result in
            self.dials[generation] = nil
            self.handleDialResult(link, address, generation, result)
        }
    }

    private func handleDialResult(
        _ link: PeerLink, _ address: PeerAddress, _ generation: UInt64, _ result: Result<any Channel, any Error>
    ) {
        let isCurrentAttempt = phase == .running && link.dialGeneration == generation
        switch result {
        case .success(let channel):
            if link.dialGeneration == generation { link.dialGeneration = nil }
            guard let connection = connections[ObjectIdentifier(channel)], !connection.isClosed else {
                channel.close(promise: nil)
                return redialLater(link)
            }
            guard isCurrentAttempt, hasIdentity else { return connection.close() }
            guard address.host == link.address.host, address.port == link.address.port else {
                connection.close()
                return dial(link)
            }
            link.outgoing = connection
            connection.node = address.node
            connection.limitKernelSendQueue()
            // The peer may send requests over its own connection before it accepts this connection. Opening the outbox
            // now queues the replies instead of dropping them.
            link.outbox.open()
            let hello = PeerHello(
                identity: identity, expectedPeer: address.node, generation: generation, level: level)
            // The large pings precede the handshake, so that a link that cannot carry them is never considered up.
            connection.sendLargePings()
            connection.sendImmediately(hello.frame(.hello, allocator: channel.allocator))
        case .failure(let error):
            if isCurrentAttempt { handleDialFailure(link, failureDescription(for: error)) }
        }
    }

    private func handleDialFailure(_ link: PeerLink, _ cause: String) {
        (link.dialGeneration, link.isResolvingHost) = (nil, false)
        link.dialFailure = cause
        logger.debug(
            "failed to connect to peer",
            metadata: [
                "kv.peer_id": "\(link.address.node)", "kv.address": "\(link.address.hostAndPort)",
                "kv.error": "\(cause)",
            ])
        redialLater(link)
    }

    func redialLater(_ link: PeerLink) {
        guard phase == .running, links[link.address.node] === link, link.scheduledRedial == nil else { return }
        // The backoff is reset only if the link had stayed up for at least `settings.readTimeout`.
        if let since = link.outgoingEstablishedAt, NIODeadline.now() - since >= TimeAmount(settings.readTimeout) {
            link.redialDelay = settings.redialMinimum
            link.failedDialCount = 0
        } else {
            link.failedDialCount += 1
        }
        link.outgoingEstablishedAt = nil
        link.scheduledRedial = loop.assumeIsolated().scheduleTask(in: link.nextRedialDelay(settings)) {
            link.scheduledRedial = nil
            self.dial(link)
        }
    }
}
