public import KVClient
public import Logging
public import ServiceLifecycle

/// A service that runs some work on one instance of an application at a time.
///
/// ```swift
/// let election = LeaderElection("scheduler", store: node.store) { lock in
///     while true {
///         try await runDueJobs(fencingToken: lock.token)
///         try await Task.sleep(for: .seconds(1))
///     }
/// }
/// try await ServiceGroup(services: [node, election, server], logger: logger).run()
/// ```
///
/// The leader holds the lock `name` through `StoreClient.withLock`, so other clients and `kv lock` can take part. A
/// paused leader can overlap with its successor. To guard against that, pass the fencing token to other systems, or
/// compare the lock's key with `HeldLock.owner` in a transaction.
public struct LeaderElection: Service {
    /// The delay before an instance rejoins the election, which keeps failing work from running in a tight loop.
    private static let rejoinDelay: Duration = .seconds(1)

    private let name: String
    private let store: StoreClient
    private let ttl: Duration
    private let label: String?
    private let logger: Logger
    private let lead: @Sendable (HeldLock) async throws -> Void

    /// Creates an election without joining it. ``run()`` checks the arguments.
    /// - Parameters:
    ///   - name: the lock's key, up to 200 bytes.
    ///   - store: an embedded node's client, or a client for a remote cluster.
    ///   - ttl: the time until another instance takes over from a crashed leader, from 1 second to 24 hours.
    ///   - label: identifies this instance in ``leader()``, in up to 1024 bytes. The default is `host:pid`.
    ///   - logger: logs when this instance gains and loses leadership, and errors from the store.
    ///   - lead: the leader's work. It is cancelled when the lock is lost or the service stops.
    public init(
        _ name: String, store: StoreClient, ttl: Duration = .seconds(15), label: String? = nil,
        logger: Logger = Logger(label: "kvstore"), lead: @escaping @Sendable (HeldLock) async throws -> Void
    ) {
        var logger = logger
        logger[metadataKey: "election"] = "\(name)"
        self.name = name
        self.store = store
        self.ttl = ttl
        self.label = label
        self.logger = logger
        self.lead = lead
    }

    /// Takes part in the election until a graceful shutdown or a cancellation. A leader then waits for its work to
    /// return, and resigns, so that the next leader starts immediately.
    ///
    /// If the work returns, the lock is lost, or the store fails, the instance rejoins the election a second later.
    /// - Throws: any other error from the work, after the instance has resigned. A `StoreError` is thrown only if a
    ///   retry cannot help: its kind is `invalid` or `refused`.
    public func run() async throws {
        try await cancelWhenGracefulShutdown {
            repeat { try await acquireLockAndLead() } while await RetryBudget.sleepUnlessCancelled(Self.rejoinDelay)
        }
    }

    /// The label of the current leader; `nil` if there is none. It may have changed when the call returns.
    /// - Throws: the errors of `StoreClient.get`.
    public func leader() async throws(StoreError) -> String? {
        try await store.get(name).map { HeldLock.label(ofOwner: $0.value) }
    }

    private func acquireLockAndLead() async throws {
        do {
            try await store.withLock(name, ttl: ttl, label: label) { lock in
                logger.info("became the leader", metadata: ["token": "\(lock.token)"])
                defer { logger.info("no longer the leader") }
                try await lead(lock)
            }
        } catch let error as StoreError where error.kind != .invalid && error.kind != .refused {
            guard !Task.isCancelled else { return }
            logger.warning("the store failed; rejoining the election", metadata: ["error": "\(error)"])
        } catch is CancellationError where Task.isCancelled {
            // The service is stopping.
        }
    }
}
