import FoundationEssentials
import Glibc
import KVConfiguration
import KVHTTP
import KVProtocols
import KVSecurity
import Logging
import NIOCore
import NIOPosix
import ServiceLifecycle
import Synchronization
import UnixSignals

/// The code that nodes and controllers share: event loops, signals and shutdown order.
enum ServerProcess {
    /// The number of event loops for HTTP. More loops do not help, because most of the work happens elsewhere.
    static let httpThreadCount = 2

    /// Runs `core` and `listeners` until `owner` stops them. Shutdown has three steps: it runs `beforeShutdown` while
    /// everything keeps running, then stops `listeners`, so that requests in progress get their responses, and then
    /// stops `core`. If the server runs in a dedicated process, a second stop signal makes the process exit without
    /// finishing these steps.
    /// - Parameter core: runs the node's replication core, or the controller.
    static func run(
        core: @escaping @Sendable () async throws -> Void, listeners: [any Service], security: ServerSecurity,
        logger: Logger, owner: ServerOwner, beforeShutdown: @escaping @Sendable () async -> Void = {}
    ) async throws {
        let ownsSignals = owner.hostApplication == nil
        var errorOnlyLogger = logger
        errorOnlyLogger.logLevel = max(logger.logLevel, .error)
        let isStopping = Atomic(false)
        let preShutdownService = PreShutdownService {
            isStopping.store(true, ordering: .relaxed)
            await beforeShutdown()
        }
        let coreService = BackgroundService {
            // The group listens for signals before it starts a service. An earlier listener could take the first signal
            // alone, and the server would keep running.
            let secondSignal = Task { if ownsSignals { await ForcedExit.exitOnSecondSignal(logger) } }
            defer { secondSignal.cancel() }
            try await core()
        }
        var services: [any Service] = [coreService] + listeners + [preShutdownService]
        if let access = security.access {
            services.append(BackgroundService { await access.watchTokenFile(logger: logger) })
        }
        if let certificates = security.certificates {
            services.append(BackgroundService { await certificates.watchFiles(logger: logger) })
        }
        let group = ServiceGroup(
            configuration: ServiceGroupConfiguration(
                services: services.map { .init(service: $0) },
                gracefulShutdownSignals: ownsSignals ? [.sigterm, .sigint] : [], logger: errorOnlyLogger))
        if case .process(stopsOnEndOfInput: true) = owner {
            try watchStandardInput { Task { await group.triggerGracefulShutdown() } }
        }
        do {
            try await group.run()
        } catch is CorruptionRecovery.RebuildRequired where isStopping.load(ordering: .relaxed) {
            // The stop request takes precedence. The corruption is recorded on disk, so the next start rebuilds.
        }
    }

    /// Runs background work, such as the server's core, and cancels it on graceful shutdown.
    private struct BackgroundService: Service {
        let work: @Sendable () async throws -> Void

        func run() async throws {
            try await cancelWhenGracefulShutdown { try await work() }
        }
    }

    /// Calls `body` with event loops, and shuts them down afterwards, even after an error.
    static func withEventLoops(_ threads: Int, _ body: (MultiThreadedEventLoopGroup) async throws -> Void) async throws
    {
        let loops = MultiThreadedEventLoopGroup(numberOfThreads: threads)
        do {
            try await body(loops)
        } catch {
            // Report the original error, not a shutdown failure.
            do { try await loops.shutdownGracefully() } catch {}
            throw error
        }
        try await loops.shutdownGracefully()
    }

    /// Like `withEventLoops`, but uses `shared` if `threads` is 0.
    static func withEventLoops(
        _ threads: Int, orShared shared: MultiThreadedEventLoopGroup,
        _ body: (MultiThreadedEventLoopGroup) async throws -> Void
    ) async throws {
        if threads > 0 { try await withEventLoops(threads, body) } else { try await body(shared) }
    }

    /// Calls `onClose` when the other end of standard input is closed, which also happens when the parent dies.
    private static func watchStandardInput(_ onClose: @escaping @Sendable () -> Void) throws(StorageError) {
        try WorkerThread.detach("kv-stdin") {
            var byte: UInt8 = 0
            while true {
                let count = read(STDIN_FILENO, &byte, 1)
                if count > 0 || (count < 0 && errno == EINTR) { continue }
                break
            }
            onClose()
        }
    }

    /// Checks that the backend is durable.
    /// - Throws: `.unsupported` if it is not, unless the configuration allows volatile storage.
    static func requireDurable(
        _ backend: any StorageBackend, type: String, in configuration: ClusterConfiguration
    ) throws(StorageError) {
        guard !backend.capabilities.durable, !configuration.allowVolatileStorage else { return }
        throw StorageError(
            .unsupported,
            """
            the backend \"\(type)\" loses all data when the process exits; choose a durable backend, or set \
            cluster.allow_volatile_storage for testing
            """)
    }
}

extension Duration {
    /// Whole milliseconds, never negative.
    package var milliseconds: Int {
        max(0, Int(components.seconds) * 1_000 + Int(components.attoseconds / 1_000_000_000_000_000))
    }
}
