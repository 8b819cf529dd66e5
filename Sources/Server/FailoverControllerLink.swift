import KVControllerHTTP
import KVNode
import KVProtocols

/// Sends each heartbeat to the presumed controller, and to the other candidates if the first attempt fails or is slow.
struct FailoverControllerLink: ControllerLink {
    private static let tick = Duration.milliseconds(100)
    /// The number of ticks between retries of the other candidates while one candidate hangs. Another candidate may
    /// have become the active controller in that time.
    private static let ticksPerRetry = 5
    /// No attempt begins after this many ticks, so that the next heartbeat can carry fresh data.
    private static let lastTick = 20
    private static let maximumCandidates = 32

    private enum Event: Sendable {
        case tick
        case finished(String, Result<HeartbeatReply, any Error>)
    }

    let directory: ControllerDirectory
    /// Creates the link to a `host:port`.
    let link: @Sendable (String) -> any ControllerLink

    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        try await withThrowingTaskGroup(of: Event.self) { group in
            defer { group.cancelAll() }
            var search = Search(directory)
            var due = search.begin()
            group.addTask { try await Self.nextTick() }
            while !search.isFinished {
                for address in due { group.addTask { await send(heartbeat, to: address) } }
                switch try await group.next() {
                case .finished(let address, .success(let reply)) where !isForeign(reply):
                    directory.note(reply, from: address)
                    return reply
                case .finished(let address, let result): due = search.fail(address, result)
                case .tick, nil:
                    due = search.tick()
                    group.addTask { try await Self.nextTick() }
                }
            }
            try Task.checkCancellation()
            directory.noteFailedSearch()
            return try search.outcome()
        }
    }

    private static func nextTick() async throws -> Event {
        try await Task.sleep(for: tick)
        return .tick
    }

    private func send(_ heartbeat: Heartbeat, to address: String) async -> Event {
        var heartbeat = heartbeat
        // Refresh the timestamp, so that the time spent searching does not look like clock skew.
        heartbeat.wallMilliseconds = WallClock.milliseconds()
        do {
            return .finished(address, .success(try await link(address).heartbeat(heartbeat)))
        } catch {
            return .finished(address, .failure(error))
        }
    }

    /// Whether the reply comes from another cluster, which may have taken over an old address. Such a reply must not
    /// end the search.
    private func isForeign(_ reply: HeartbeatReply) -> Bool {
        directory.status.map.map { $0.cluster != reply.cluster } ?? false
    }

    /// The state of the search for the active controller during one heartbeat. Each mutating method returns the
    /// addresses to try now.
    private struct Search {
        private let directory: ControllerDirectory
        private lazy var alternatives = directory.alternatives()
        private var tried: Set<String> = []
        private var pending: Set<String> = []
        private var ticks = 0
        private var foreign: HeartbeatReply?
        private var failure: (any Error)?

        init(_ directory: ControllerDirectory) { self.directory = directory }

        var isFinished: Bool { pending.isEmpty || ticks > lastTick }

        mutating func begin() -> Set<String> { start(directory.current.map { [$0] } ?? alternatives) }

        mutating func tick() -> Set<String> {
            ticks += 1
            let current: Set<String> = directory.current.map { [$0] } ?? []
            return start(ticks.isMultiple(of: ticksPerRetry) ? alternatives.union(current) : current)
        }

        mutating func fail(_ address: String, _ result: Result<HeartbeatReply, any Error>) -> Set<String> {
            pending.remove(address)
            switch result {
            case .success(let reply): foreign = reply
            case .failure(let redirect as ControllerRedirect):
                if let next = redirect.address, alternatives.count < maximumCandidates { alternatives.insert(next) }
            case .failure(let error): failure = failure ?? error
            }
            return start(alternatives.subtracting(tried))
        }

        /// The result of a failed search. A reply from another cluster is returned, so that the node can report it to
        /// the operator.
        func outcome() throws -> HeartbeatReply {
            if let foreign { return foreign }
            throw failure ?? pending.min().map { ControllerLinkError(address: $0, reason: "the request timed out") }
                ?? ControllerRedirect(address: nil)
        }

        private mutating func start(_ addresses: Set<String>) -> Set<String> {
            let due = addresses.subtracting(pending)
            pending.formUnion(due)
            tried.formUnion(due)
            return due
        }
    }
}

/// Thrown when the receiver of a heartbeat is not the active controller.
struct ControllerRedirect: Error, CustomStringConvertible {
    /// The `host:port` that the receiver suggests instead.
    let address: String?

    var description: String { "no controller is active yet" }
}
