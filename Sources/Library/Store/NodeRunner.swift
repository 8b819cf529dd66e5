import KVClient
import KVServer
import Logging
import ServiceLifecycle
import Synchronization

/// Runs an embedded node, and turns both a graceful shutdown and a task cancellation into an orderly stop.
final class NodeRunner: Sendable {
    /// How long a stopping node waits for the application to release its locks and sessions. The node then waits up to
    /// the same time for requests in progress.
    private static let gracePeriod = Duration.seconds(10)

    /// A service that returns when the `groupShutdown` stream finishes, and thereby shuts its `ServiceGroup` down
    /// gracefully.
    private struct ShutdownTrigger: Service {
        let groupShutdown: AsyncStream<Never>

        func run() async { for await _ in groupShutdown {} }
    }

    private let assembly: NodeAssembly
    private let name: String
    private let frontEnd: LocalFrontEnd
    private let logger: Logger
    private let isRunning = Atomic(false)

    init(_ assembly: NodeAssembly, name: String, frontEnd: LocalFrontEnd, logger: Logger) {
        self.assembly = assembly
        self.name = name
        self.frontEnd = frontEnd
        self.logger = logger
    }

    func run() async throws(StoreNode.Failure) {
        guard !isRunning.exchange(true, ordering: .acquiringAndReleasing) else {
            throw StoreNode.Failure("the node \(name) is already running; wait until its run() has returned")
        }
        defer {
            frontEnd.reset()
            isRunning.store(false, ordering: .releasing)
        }
        ProcessLimits.ignoreWriteSignals()
        let (groupShutdown, shutDownGroup) = AsyncStream<Never>.makeStream()
        let group = makeGroup(ShutdownTrigger(groupShutdown: groupShutdown))
        // Detached, so that the caller's cancellation does not stop the listeners before leadership has moved.
        let nodeTask = Task.detached { try await group.run() }
        let (stopRequest, requestStop) = AsyncStream<Never>.makeStream()
        let stopTask = Task.detached { [self] in
            for await _ in stopRequest {}
            await waitForLocksAndSessions()
            // A node without a listener is still waiting for its disk or its peers. Cancel it, because it has no
            // leadership to transfer.
            if frontEnd.listener == nil { nodeTask.cancel() } else { shutDownGroup.finish() }
        }
        let result = await withTaskCancellationOrGracefulShutdownHandler {
            await nodeTask.result
        } onCancelOrGracefulShutdown: { [frontEnd] in
            frontEnd.beginStop()
            requestStop.finish()
        }
        stopTask.cancel()
        await stopTask.value
        if case .failure(let error) = result, !(error is CancellationError) { throw StoreNode.Failure(error) }
    }

    /// Waits up to `gracePeriod` for the running calls of `withLock` and `withSession` to return. When one service of a
    /// `ServiceGroup` fails, the group cancels all other services together, so these calls may only just have begun to
    /// clean up. The node does not release their locks and keys itself, because it cannot know whether the work that
    /// they protect has ended.
    private func waitForLocksAndSessions() async {
        let deadline: ContinuousClock.Instant = .now + Self.gracePeriod
        while frontEnd.lockAndSessionCounter.count > 0, frontEnd.listener != nil {
            guard ContinuousClock.now < deadline else {
                return logger.warning(
                    "stopping while locks or sessions are in use; they remain until their TTL ends",
                    metadata: ["count": "\(frontEnd.lockAndSessionCounter.count)"])
            }
            guard await RetryBudget.sleepUnlessCancelled(.milliseconds(5)) else { return }
        }
    }

    private func makeGroup(_ trigger: ShutdownTrigger) -> ServiceGroup {
        var errorOnlyLogger = logger
        errorOnlyLogger.logLevel = max(logger.logLevel, .error)
        var configuration = ServiceGroupConfiguration(
            services: [
                .init(service: assembly), .init(service: trigger, successTerminationBehavior: .gracefullyShutdownGroup),
            ], logger: errorOnlyLogger)
        configuration.maximumGracefulShutdownDuration = Self.gracePeriod
        return ServiceGroup(configuration: configuration)
    }
}
