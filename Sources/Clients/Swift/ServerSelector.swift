internal import KVProtocols

/// Decides which server gets a request and which addresses are probed. The Python client has the same rules.
///
/// A write to a hung server has an unknown outcome and cannot be retried. Requests therefore go only to addresses that
/// have responded. Any other address first gets a *probe*: a request without side effects, for `/map` or `/health`.
struct ServerSelector: Sendable {
    typealias Instant = ContinuousClock.Instant

    /// The criteria for choosing the server for one attempt of a call.
    struct Search: Sendable {
        var key: Key?
        /// Whether the server must have responded within `freshnessWindow`.
        var requiresRecentResponse: Bool
        /// When the search for a server began.
        var startedAt: Instant
        /// How long to wait for a probe of the preferred server before using a less suitable server.
        var probeWaitTimeout: Duration
        /// Whether the attempt is a retry. A retry accepts only a response since `startedAt` as recent, because one
        /// fault often affects several addresses.
        var isRetry = false
        /// A random number that selects the node if no leader is known.
        var randomIndex = Int.random(in: 0..<Int.max)
    }

    enum Decision: Hashable, Sendable {
        case use(ServerAddress)
        case wait
        case fail(StoreError)
    }

    private struct AddressHealth {
        /// When the address last responded. A failure clears it.
        var respondedAt: Instant?
        var failure: (error: StoreError, at: Instant)?
        var backoff = Duration.zero
        var probeStartedAt: Instant?
    }

    /// The maximum age of a response that satisfies `requiresRecentResponse`.
    private static let freshnessWindow = Duration.seconds(1)
    private static let minMapRefreshInterval = Duration.seconds(5)
    /// The bounds of the delay before a failed address is probed again, while other addresses work.
    private static let backoffBounds = (first: Duration.milliseconds(250), longest: Duration.seconds(30))

    var topology: Topology
    private var health: [ServerAddress: AddressHealth] = [:]
    private var isMapStale = true
    private var nextMapRequestAt: Instant?
    private var queuedProbes: [Probe] = []

    init(_ topology: Topology) { self.topology = topology }

    /// Decides the next step of a search. The caller must run the returned probes, and report each result to
    /// `recordProbe`.
    mutating func nextStep(_ search: Search, _ now: Instant) -> (decision: Decision, probes: [Probe]) {
        defer { queuedProbes = [] }
        if isMapStale, now >= nextMapRequestAt ?? now {
            (isMapStale, nextMapRequestAt) = (false, now + Self.minMapRefreshInterval)
            health = health.filter { [all = Set(topology.allAddresses)] in all.contains($0.key) }
            for address in topology.possibleControllers
            where topology.discoversNodes || !topology.identifiedSeeds.contains(address) {
                queueProbe(address, now, forMap: true)
            }
        }
        let decision = decide(search, now)
        return (decision, queuedProbes)
    }

    private mutating func decide(_ search: Search, _ now: Instant) -> Decision {
        let preferred =
            search.key.flatMap { topology.leaderAddresses(of: $0) } ?? randomNodeAddresses(search.randomIndex)
        for address in preferred {
            if isUsable(address, search, now) { return .use(address) }
            if !isBackingOff(address, now) { queueProbe(address, now) }
        }
        if preferred.contains(where: { shouldWaitForProbe($0, search, now) }) { return .wait }
        let addresses = topology.allAddresses
        if let address = addresses.first(where: { isUsable($0, search, now) }) { return .use(address) }
        let recentFailureCutoff = max(search.startedAt, now - Self.backoffBounds.first)
        for address in addresses where health[address]?.failure.map({ $0.at < recentFailureCutoff }) ?? true {
            queueProbe(address, now)
        }
        if addresses.contains(where: { shouldWaitForProbe($0, search, now) }) { return .wait }
        // As a last resort, use a server that is not ready. It may still serve this key, or report why it cannot.
        let degraded = addresses.filter { address in
            guard let failure = health[address]?.failure, failure.at >= recentFailureCutoff else { return false }
            return failure.error.isTemporaryServerError
        }
        if !degraded.isEmpty { return .use(degraded[search.randomIndex % degraded.count]) }
        return addresses.contains { health[$0]?.probeStartedAt != nil } ? .wait : .fail(noUsableServerError)
    }

    /// The error to report when no server is usable. It is permanent only if every seed address has a permanent error.
    var noUsableServerError: StoreError {
        let errors = topology.seeds.map {
            health[$0]?.failure?.error ?? StoreError(.unavailable, "no response from \($0): the request timed out")
        }
        if let first = errors.first, errors.allSatisfy({ [.refused, .notThisStore, .invalid].contains($0.kind) }) {
            return StoreError(first.kind, first.message, code: first.code)
        }
        return StoreError(.unavailable, errors.map(\.message).joined(separator: "; "), code: errors.first?.code ?? "")
    }

    // MARK: Results

    mutating func recordSuccess(_ address: ServerAddress, _ now: Instant) {
        health[address] = AddressHealth(respondedAt: now, probeStartedAt: health[address]?.probeStartedAt)
    }

    mutating func recordFailure(_ address: ServerAddress, _ error: StoreError, _ now: Instant) {
        isMapStale = true
        var state = health[address] ?? AddressHealth()
        // Requests that fail together increase the backoff only once.
        if !isBackingOff(address, now) {
            state.backoff = min(max(Self.backoffBounds.first, state.backoff * 2), Self.backoffBounds.longest)
        }
        state.respondedAt = nil
        state.failure = (error, now)
        health[address] = state
    }

    /// Records a probe's result. A successful probe does not reset the backoff, because a server can pass probes and
    /// still fail requests.
    mutating func recordProbe(_ address: ServerAddress, _ error: StoreError?, _ now: Instant) {
        health[address]?.probeStartedAt = nil
        if let error { return recordFailure(address, error, now) }
        health[address] = AddressHealth(respondedAt: now, backoff: health[address]?.backoff ?? .zero)
    }

    mutating func recordLeader(_ key: Key, ledBy leader: String) {
        topology.record(leader: leader, of: key)
        if topology.addressesByNode[leader] == nil { isMapStale = true }
    }

    // MARK: Addresses

    private func randomNodeAddresses(_ randomIndex: Int) -> [ServerAddress] {
        let nodes = Array(topology.addressesByNode.values)
        return nodes.isEmpty ? [] : nodes[randomIndex % nodes.count]
    }

    private func isUsable(_ address: ServerAddress, _ search: Search, _ now: Instant) -> Bool {
        guard let state = health[address], let time = state.respondedAt else { return false }
        if topology.allAddresses.count == 1 { return true }
        // While a probe is in flight, responses from before the probe are ignored.
        if let since = state.probeStartedAt, time < since { return false }
        return !search.requiresRecentResponse
            || time >= search.startedAt - (search.isRetry ? .zero : Self.freshnessWindow)
    }

    private func shouldWaitForProbe(_ address: ServerAddress, _ search: Search, _ now: Instant) -> Bool {
        guard let state = health[address], state.failure == nil, let since = state.probeStartedAt else { return false }
        return now < since + search.probeWaitTimeout
    }

    private func isBackingOff(_ address: ServerAddress, _ now: Instant) -> Bool {
        guard let state = health[address], let failure = state.failure else { return false }
        return now < failure.at + state.backoff
    }

    /// Queues a probe, unless one is already in flight for the address.
    private mutating func queueProbe(_ address: ServerAddress, _ now: Instant, forMap: Bool = false) {
        guard health[address]?.probeStartedAt == nil else { return }
        health[address, default: AddressHealth()].probeStartedAt = now
        let id = topology.requiredClusterID(at: address)
        let isOnlyAddress = topology.allAddresses.count == 1
        let needsIdentification =
            !topology.identifiedSeeds.contains(address) || health[address]?.failure?.error.kind == .notThisStore
        queuedProbes.append(
            Probe(
                address: address, requiredClusterID: id,
                fetchesMap: id == nil && (forMap || isOnlyAddress || needsIdentification),
                checksHealth: !isOnlyAddress))
    }
}

extension StoreError {
    /// Whether the error is temporary and came from a server of the expected cluster. Errors without a code, such as
    /// connection failures, did not come from a server.
    fileprivate var isTemporaryServerError: Bool { isRetryable && !code.isEmpty && code != Reply.wrongClusterCode }
}
