internal import KVHTTP
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVService
internal import KVSystem
internal import NIOCore
internal import Synchronization

/// Runs one watch and one read at a time for all requests that wait for the same key or page. The watch only shows
/// when to read again, and responses come from the reads, so repeated events and resets cause no response. Thread-safe.
final class WaitGroup: Sendable {
    /// What the requests wait for.
    struct Subject: Sendable {
        let watch: WatchRequest
        /// Whether a key that the watch reports can affect the result.
        let covers: @Sendable (Key) -> Bool
        let read: @Sendable () async throws(Problem) -> Observation
    }

    /// The bounds of the pause between a read and the next one that a change causes. Between them, the pause is four
    /// times as long as the read took, so that a busy prefix leaves the node time for other work.
    private static let pauseRange: ClosedRange<Duration> = .milliseconds(20) ... .milliseconds(500)
    /// How long reads may fail before the requests do. This outlasts an election.
    private static let failureTimeout: Duration = .seconds(5)
    /// How long the watch stays open without requests, because a client in a loop sends the next one soon.
    private static let lingerTime: Duration = .milliseconds(500)

    private struct State {
        var waiters = Waiters()
        var isReading: Bool = false
        var nextReadAt: ContinuousClock.Instant = .now
        var failingSince: ContinuousClock.Instant?
        var lastUsedAt: ContinuousClock.Instant = .now
        /// Starts when the first request has to wait.
        var watchTask: Task<Void, Never>?
        var isClosed: Bool = false
    }

    private let state = Mutex(State())
    private let subject: Subject
    private let service: KeyService
    private let watch: AdmittedWatch
    private let loop: any EventLoop
    private let lingers: Bool
    private let onClose: @Sendable () -> Void

    /// - Parameters:
    ///   - lingers: whether the watch may outlive the requests.
    ///   - onClose: called once, when the group accepts no more requests.
    init(
        _ subject: Subject, _ watch: AdmittedWatch, service: KeyService, on loop: any EventLoop, lingers: Bool,
        onClose: @escaping @Sendable () -> Void
    ) {
        self.subject = subject
        self.watch = watch
        self.service = service
        self.loop = loop
        self.lingers = lingers
        self.onClose = onClose
    }

    /// Returns `false`, and does not use `reply`, if the group has closed.
    func add(_ id: Int, tags: [Substring], _ reply: Waiters.Reply) -> Bool {
        update { state in
            if !state.isClosed { state.waiters.add(id, tags: tags, reply) }
            return !state.isClosed
        }
    }

    func timeOut(_ id: Int) { update { $0.waiters.timeOut(id) } }

    func cancel(_ id: Int) { update { $0.waiters.end(id, .failed(.waitAbandoned)) } }

    /// Changes the state, and then starts a read or closes the group if that is due.
    private func update<Result: Sendable>(_ change: (inout State) -> Result) -> Result {
        let (result, closes): (Result, Bool) = state.locked { state in
            let wasUsed: Bool = !state.waiters.isEmpty
            let result: Result = change(&state)
            if state.waiters.needsRead, !exchange(&state.isReading, with: true) {
                Task.detached { await self.readWhileNeeded() }
            }
            guard state.waiters.isEmpty, !state.isClosed else { return (result, false) }
            if wasUsed { state.lastUsedAt = .now }
            state.isClosed = !lingers || state.watchTask == nil || .now >= state.lastUsedAt + Self.lingerTime
            return (result, state.isClosed)
        }
        if closes {
            state.locked { $0.watchTask.take() }?.cancel()
            onClose()
        }
        return result
    }

    // MARK: Reading

    private func readWhileNeeded() async {
        repeat {
            if let time = state.locked({ $0.waiters.hasArrivals ? nil : $0.nextReadAt }), time > .now {
                // Nothing cancels this task, so the sleep cannot fail.
                try? await Task.sleep(until: time)
            }
            await read()
        } while state.locked({ state in
            state.isReading = state.waiters.needsRead
            return state.isReading
        })
    }

    private func read() async {
        let newcomers: [Int] = state.locked { $0.waiters.beginRead() }
        let start: ContinuousClock.Instant = .now
        do {
            let result: Observation = try await subject.read()
            update { state in
                state.waiters.finishRead(result, firstFor: newcomers)
                state.failingSince = nil
                let end: ContinuousClock.Instant = .now
                state.nextReadAt =
                    end + min(max((end - start) * 4, Self.pauseRange.lowerBound), Self.pauseRange.upperBound)
                if state.watchTask == nil, !state.waiters.isEmpty {
                    state.watchTask = Task.detached { await self.follow() }
                }
            }
        } catch {
            update { state in
                state.waiters.failRead(error, firstFor: newcomers)
                let since: ContinuousClock.Instant = state.failingSince ?? start
                if .now >= since + Self.failureTimeout { state.waiters.failAll(error) }
                state.failingSince = since
                state.nextReadAt = .now + Self.pauseRange.upperBound
            }
        }
    }

    // MARK: Watching

    /// Every watch begins with a reset, whose read finds the changes since the previous read.
    private func follow() async {
        let fastPath = WatchFastPath(on: loop) { report in
            self.receive(report)
            return true
        }
        var problem: Problem = .shuttingDown
        do {
            // A watch also ends while a partition is unreachable. The reads then decide whether the requests fail.
            while watch.mayContinue() {
                try await watch.run(fastPath: fastPath, deliver: receive)
                try await Task.sleep(for: Self.pauseRange.lowerBound)
            }
            if !service.isEndingWatches { problem = .invalidToken }
        } catch {
            // After a cancellation, there is no request to fail.
            problem = .serviceUnavailable("not_ready", "\(service.name) is starting or stopping; use another node")
        }
        update { [problem] state in
            state.waiters.failAll(problem)
            state.watchTask = nil
        }
    }

    /// Called at least once a second.
    private func receive(_ report: WatchReport) {
        let hasChanged: Bool = report.changes.contains { subject.covers($0.key) }
        update { state in
            if subject.watch.key != nil, let version = report.changes.last?.record.version {
                state.waiters.newestWrite = max(state.waiters.newestWrite, version)
            }
            // The event for an expired key can take minutes after a failover.
            let hasExpired: Bool = state.waiters.expiresAt.map { $0 <= service.clusterTime } ?? false
            if hasChanged || hasExpired || report.isReset || report.isBehind { state.waiters.isStale = true }
        }
    }
}
