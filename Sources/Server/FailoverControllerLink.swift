import KVControllerHTTP
import KVNode
import KVProtocols

/// Sends each heartbeat to the presumed controller, and to the other candidates if the first attempt fails or is slow.
struct FailoverControllerLink: ControllerLink {
    private static let tickInterval = Duration.milliseconds(100)
    /// While an attempt is pending, the other candidates are tried again at this interval, in ticks. One of them may
    /// have become the active controller in the meantime.
    private static let ticksPerRetry = 5
    /// No attempt begins after this many ticks, so that the next heartbeat can carry fresh data.
    private static let maximumTicks = 20
    private static let maximumCandidates = 32

    private enum Event: Sendable {
        case tick
        /// An attempt has ended. The string is the address that was tried.
        case finished(String, Result<HeartbeatReply, any Error>)
    }

    let addressBook: ControllerAddressBook
    /// Creates the link to a `host:port`.
    let makeLink: @Sendable (String) -> any ControllerLink

    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        try await withThrowingTaskGroup(of: Event.self) { group in
            defer { group.cancelAll() }
            var search = Search(addressBook)
            var addressesToTry = search.begin()
            group.addTask { try await Self.nextTick() }
            while !search.isFinished {
                for address in addressesToTry { group.addTask { await send(heartbeat, to: address) } }
                switch try await group.next() {
                case .finished(let address, .success(let reply)) where !isFromOtherCluster(reply):
                    addressBook.recordReply(reply, from: address)
                    return reply
                case .finished(let address, let result): addressesToTry = search.recordFailure(address, result)
                case .tick, nil:
                    addressesToTry = search.tick()
                    group.addTask { try await Self.nextTick() }
                }
            }
            try Task.checkCancellation()
            addressBook.recordFailedSearch()
            return try search.outcome()
        }
    }

    private static func nextTick() async throws -> Event {
        try await Task.sleep(for: tickInterval)
        return .tick
    }

    private func send(_ heartbeat: Heartbeat, to address: String) async -> Event {
        var heartbeat = heartbeat
        // Refresh the timestamp, so that the time spent searching does not look like clock skew.
        heartbeat.wallMilliseconds = WallClock.milliseconds()
        do {
            return .finished(address, .success(try await makeLink(address).heartbeat(heartbeat)))
        } catch {
            return .finished(address, .failure(error))
        }
    }

    /// Whether the reply comes from another cluster, which may have taken over an old address. Such a reply must not
    /// end the search.
    private func isFromOtherCluster(_ reply: HeartbeatReply) -> Bool {
        addressBook.status.map.map { $0.cluster != reply.cluster } ?? false
    }

    /// The state of the search for the active controller during one heartbeat. Each mutating method returns the
    /// addresses to try now.
    private struct Search {
        private let addressBook: ControllerAddressBook
        private lazy var alternatives = addressBook.alternativeAddresses()
        private var tried: Set<String> = []
        private var pending: Set<String> = []
        private var elapsedTicks = 0
        private var otherClusterReply: HeartbeatReply?
        private var failure: (any Error)?

        init(_ addressBook: ControllerAddressBook) { self.addressBook = addressBook }

        var isFinished: Bool { pending.isEmpty || elapsedTicks > maximumTicks }

        mutating func begin() -> Set<String> { startAttempts(addressBook.currentAddress.map { [$0] } ?? alternatives) }

        mutating func tick() -> Set<String> {
            elapsedTicks += 1
            let current: Set<String> = addressBook.currentAddress.map { [$0] } ?? []
            return startAttempts(elapsedTicks.isMultiple(of: ticksPerRetry) ? alternatives.union(current) : current)
        }

        mutating func recordFailure(_ address: String, _ result: Result<HeartbeatReply, any Error>) -> Set<String> {
            pending.remove(address)
            switch result {
            case .success(let reply): otherClusterReply = reply
            case .failure(let redirect as ControllerRedirect):
                if let next = redirect.address, alternatives.count < maximumCandidates { alternatives.insert(next) }
            case .failure(let error): failure = failure ?? error
            }
            return startAttempts(alternatives.subtracting(tried))
        }

        /// The result of a failed search. A reply from another cluster is returned, so that the node can report it to
        /// the operator.
        func outcome() throws -> HeartbeatReply {
            if let otherClusterReply { return otherClusterReply }
            throw failure ?? pending.min().map { ControllerLinkError(address: $0, reason: "the request timed out") }
                ?? ControllerRedirect(address: nil)
        }

        private mutating func startAttempts(_ addresses: Set<String>) -> Set<String> {
            let addressesToTry = addresses.subtracting(pending)
            pending.formUnion(addressesToTry)
            tried.formUnion(addressesToTry)
            return addressesToTry
        }
    }
}

/// Thrown when the receiver of a heartbeat is not the active controller.
struct ControllerRedirect: Error, CustomStringConvertible {
    /// The `host:port` that the receiver suggests instead.
    let address: String?

    var description: String { "no controller is active yet" }
}
