internal import KVProtocols

/// Decides which server gets a request and which addresses are probed. The Python client has the same rules.
///
/// A write to a hung server has an unknown outcome and cannot be retried. Requests therefore go only to addresses that
/// have responded, and the remaining addresses are probed.
struct ServerSelector: Sendable {
    typealias Instant = ContinuousClock.Instant

    /// The criteria for choosing the server for one attempt of a call.
    struct Search: Sendable {
        var key: Key?
        /// Whether the server must have responded within `freshnessWindow`.
        var requiresRecentResponse: Bool
        var began: Instant
        /// How long to wait for a probe of the preferred server before using a less suitable server.
        var headStart: Duration
        /// Whether the attempt is a retry. The server must then have responded since `began`, because one fault often
        /// affects several addresses.
        var isRetry = false
        /// A random number that selects the node if no leader is known.
        var randomIndex = Int.random(in: 0..<Int.max)
    }

    enum Decision: Hashable, Sendable {
        case use(ServerAddress)
        case wait
        case fail(StoreError)
    }

    private struct Health {
        /// When the address last responded. A failure clears it.
        var respondedAt: Instant?
        var failure: (error: StoreError, at: Instant)?
        var backoff = Duration.zero
        var probingSince: Instant?
    }

    private static let freshnessWindow = Duration.seconds(1)
    private static let mapInterval = Duration.seconds(5)
    /// The bounds of the delay before a failed address is probed again, while other addresses work.
    private static let backoffs = (first: Duration.milliseconds(250), longest: Duration.seconds(30))

    var topology: Topology
    private var health: [ServerAddress: Health] = [:]
    private var isMapStale = true
    private var nextMapRequest: Instant?
    private var probes: [Probe] = []

    init(_ topology: Topology) { self.topology = topology }

    /// Decides the next step of a search. The caller must run the returned probes, and report each result to
    /// `recordProbe`.
    mutating func step(_ search: Search, _ now: Instant) -> (decision: Decision, probes: [Probe]) {
        defer { probes = [] }
        if isMapStale, now >= nextMapRequest ?? now {
            (isMapStale, nextMapRequest) = (false, now + Self.mapInterval)
            health = health.filter { [all = Set(topology.all)] in all.contains($0.key) }
            for address in topology.mapSources where topology.discoversNodes || !topology.identified.contains(address) {
                probe(address, now, forMap: true)
            }
        }
        let decision = decide(search, now)
        return (decision, probes)
    }

    private mutating func decide(_ search: Search, _ now: Instant) -> Decision {
        let preferred = search.key.flatMap { topology.leader(of: $0) } ?? anyNode(search.randomIndex)
        for address in preferred {
            if isUsable(address, search, now) { return .use(address) }
            if !isBackingOff(address, now) { probe(address, now) }
        }
        if preferred.contains(where: { isProbePending($0, search, now) }) { return .wait }
        let all = topology.all
        if let address = all.first(where: { isUsable($0, search, now) }) { return .use(address) }
        let cutoff = max(search.began, now - Self.backoffs.first)
        for address in all where health[address]?.failure.map({ $0.at < cutoff }) ?? true { probe(address, now) }
        if all.contains(where: { isProbePending($0, search, now) }) { return .wait }
        // As a last resort, use a server that is not ready. It may still serve this key, or report why it cannot.
        let degraded = all.filter { address in
            guard let failure = health[address]?.failure, failure.at >= cutoff else { return false }
            return failure.error.isDegradation
        }
        if !degraded.isEmpty { return .use(degraded[search.randomIndex % degraded.count]) }
        return all.contains { health[$0]?.probingSince != nil } ? .wait : .fail(failure)
    }

    /// The error to report when no server is usable. It is permanent only if every seed address has a permanent error.
    var failure: StoreError {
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
        health[address] = Health(respondedAt: now, probingSince: health[address]?.probingSince)
    }

    mutating func recordFailure(_ address: ServerAddress, _ error: StoreError, _ now: Instant) {
        isMapStale = true
        var state = health[address] ?? Health()
        // Requests that fail together increase the backoff only once.
        if !isBackingOff(address, now) {
            state.backoff = min(max(Self.backoffs.first, state.backoff * 2), Self.backoffs.longest)
        }
        state.respondedAt = nil
        state.failure = (error, now)
        health[address] = state
    }

    /// Records a probe's result. A successful probe does not reset the backoff, because a server can pass probes and
    /// still fail requests.
    mutating func recordProbe(_ address: ServerAddress, _ error: StoreError?, _ now: Instant) {
        health[address]?.probingSince = nil
        if let error { return recordFailure(address, error, now) }
        health[address] = Health(respondedAt: now, backoff: health[address]?.backoff ?? .zero)
    }

    mutating func recordLeader(_ key: Key, ledBy leader: String) {
        topology.note(leader: leader, of: key)
        if topology.nodes[leader] == nil { isMapStale = true }
    }

    // MARK: Addresses

    private func anyNode(_ randomIndex: Int) -> [ServerAddress] {
        let nodes = Array(topology.nodes.values)
        return nodes.isEmpty ? [] : nodes[randomIndex % nodes.count]
    }

    private func isUsable(_ address: ServerAddress, _ search: Search, _ now: Instant) -> Bool {
        guard let state = health[address], let time = state.respondedAt else { return false }
        if topology.all.count == 1 { return true }
        // While a probe is in flight, responses from before the probe are ignored.
        if let since = state.probingSince, time < since { return false }
        return !search.requiresRecentResponse || time >= search.began - (search.isRetry ? .zero : Self.freshnessWindow)
    }

    private func isProbePending(_ address: ServerAddress, _ search: Search, _ now: Instant) -> Bool {
        guard let state = health[address], state.failure == nil, let since = state.probingSince else { return false }
        return now < since + search.headStart
    }

    private func isBackingOff(_ address: ServerAddress, _ now: Instant) -> Bool {
        guard let state = health[address], let failure = state.failure else { return false }
        return now < failure.at + state.backoff
    }

    /// Queues a probe, unless one is already in flight for the address.
    private mutating func probe(_ address: ServerAddress, _ now: Instant, forMap: Bool = false) {
        guard health[address]?.probingSince == nil else { return }
        health[address, default: Health()].probingSince = now
        let id = topology.requiredID(at: address)
        let isOnlyAddress = topology.all.count == 1
        let needsIdentification =
            !topology.identified.contains(address) || health[address]?.failure?.error.kind == .notThisStore
        probes.append(
            Probe(
                address: address, requiredID: id,
                fetchesMap: id == nil && (forMap || isOnlyAddress || needsIdentification),
                checksHealth: !isOnlyAddress))
    }
}

extension StoreError {
    /// Whether the error is a temporary problem that a server of the expected cluster reported.
    fileprivate var isDegradation: Bool { isRetryable && !code.isEmpty && code != Reply.wrongCluster }
}
