import KVMigration
import KVProtocols
import KVReplication
import KVPeers
import Synchronization

@testable import KVNode
@testable import KVSimulatedStorage
@testable import KVSimulator
@testable import KVStorage

/// One boot of a node: the real core and storage, with simulated events in place of the event loop and the threads.
final class NodeProcess: @unchecked Sendable {
    /// Lets the storage and the core call the process that is created after them.
    private final class Relay: @unchecked Sendable {
        weak var process: NodeProcess?
    }

    let core: NodeCore
    let storage: NodeStorage
    let endpoint: Endpoint
    let exchange: HeartbeatExchange
    let drive: Drive
    /// `nil` if it runs this release.
    let oldRelease: OldRelease?
    /// The core wants the next heartbeat early.
    var isHurried = false
    /// Its heartbeats are lost.
    var isMuted = false
    var hasReachedController = false
    /// When its search last found a controller.
    var respondedAt: UInt64 = 0
    /// When one of its heartbeats last reached a process that did not respond as a controller.
    var searchedAt: UInt64 = 0
    /// Restarts the node with an empty data directory.
    var discardData: () -> Void = {}
    private(set) var isAlive = true
    private let time: Timeline
    private var mailbox: [CoreCommand] = []
    private var isTurnScheduled = false
    private var busyWorkers: [ObjectIdentifier] = []
    private var scheduledReads = 0
    private var hasUnannouncedReads = false

    init(
        _ settings: NodeSettings, as oldRelease: OldRelease?, scenario: Scenario, drive: Drive, network: Network,
        time: Timeline
    ) throws {
        self.drive = drive
        self.oldRelease = oldRelease
        self.time = time
        let (relay, logger) = (Relay(), TraceLog.logger(settings.name, time: time))
        let uptime = time.random.around(1_000_000_000)
        let clock = NodeClock(
            monotonicNanoseconds: { (uptime + time.now + (drive.spent ?? 0)) * 1_000 },
            cluster: ClusterClock(
                bootMicroseconds: { uptime + time.now }, wallMicroseconds: { time.wallMicroseconds(on: settings.name) })
        )
        drive.updateFreeSpace()
        let directory = try DataDirectory(
            path: "/data", backendType: settings.backend, disk: drive.disk, newIdentity: time.random.next() | 1,
            reserveUnitBytes: scenario.space == nil ? Reserves.defaultUnitBytes : SpaceScenario.unit)
        if drive.hasRunThisRelease, directory.currentLevel < ClusterLevel.oldestRunning {
            time.fail(.durability, "an old release could open the data that \(settings.name) has written since")
        }
        if oldRelease == nil { try Migration.raiseMarker(of: directory) }
        drive.hasRunThisRelease = oldRelease == nil
        var storageSettings = NodeStorage.Settings(
            seed: settings.digestSeed, segmentBytes: 8_192, flushOperations: scenario.flushOperations,
            scrubBytesPerSecond: 4 << 20, scrubPassMilliseconds: 3_000)
        scenario.space?.adjust(&storageSettings)
        storage = try NodeStorage(
            directory: directory, backend: drive.open(), partitions: settings.partitions,
            settings: storageSettings,
            driver: .caller, clock: clock, versionCache: VersionCache(partitions: settings.partitions, capacity: 2)
        ) { relay.process?.notify($0) }
        let session = ControllerSession(directory: directory, positionAtStart: storage.durablePosition)
        exchange = HeartbeatExchange(settings: settings, session: session, clock: clock, logger: logger)
        let stored = try storage.boot(settings, newIncarnation: time.random.next() | 1)
        endpoint = Endpoint(stored.identity, network: network, time: time)
        endpoint.isOfOldRelease = oldRelease != nil
        stored.map.map(endpoint.update)
        core = NodeCore(
            settings: settings, storage: storage, stored: stored, links: endpoint, logger: logger, clock: clock,
            requestHeartbeat: { relay.process?.isHurried = true })
        relay.process = self
        endpoint.onEvent = { relay.process?.put(.peer($0)) }
        tick(0)
    }

    var name: String { exchange.settings.name }

    func deadline(after duration: UInt64) -> UInt64 { exchange.clock.monotonicMilliseconds() + duration / 1_000 }

    /// Schedules an action that a crash cancels.
    func after(_ delay: UInt64, _ action: @escaping () -> Void) {
        time.after(delay) { [self] in if isAlive { action() } }
    }

    func put(_ command: CoreCommand) {
        guard isAlive else { return }
        mailbox.append(command)
        scheduleTurn()
    }

    /// Fails the run if this process, which is not part of the cluster, acknowledges a write.
    func requireNoWrite(to key: Key, partitions: Int) {
        let write = Operation.put(key, value: [0], expiresAt: 0, .none)
        put(
            .operation(key.partition(of: partitions), write, deadline: deadline(after: 500_000)) { [time, name] in
                guard case .written = $0.outcome else { return }
                time.fail(.linearizability, "a second cluster acknowledged a write at \(name)")
            })
    }

    func kill(losesPower: Bool) {
        (isAlive, mailbox) = (false, [])
        core.replicas.cancelDurabilityWaits()
        endpoint.shutDown(isSilent: losesPower)
        time.count(.prefetches, Int(storage.prefetcher.completedReadCount))
        time.count(.quarantines, Int(core.integrityChecker.quarantineCount))
        drive.crash(losesPower: losesPower) {
            _ = storage.journal.step()
            _ = storage.flusher.step()
        }
    }

    // MARK: The event loop

    /// Idle turns are five times rarer than in production, which is still the rate of the machines' timers.
    private func tick(_ number: Int) {
        scheduleTurn()
        endpoint.tick()
        if number % 8 == 7, time.now >= drive.faults.hungReads {
            storage.scrub?.runWhileBusy()
            storage.expirySearch?.runWhileBusy()
            wake(storage.journal)
            wake(storage.flusher)
        }
        after(51_000) { [self] in tick(number + 1) }
    }

    private func scheduleTurn() {
        guard !isTurnScheduled else { return }
        isTurnScheduled = true
        after(time.remaining(until: endpoint.blockedUntil) + time.random.around(400), turn)
    }

    /// A turn takes effect at one instant, and its inline reads then block the loop.
    private func turn() {
        guard time.now >= endpoint.blockedUntil else { return after(endpoint.blockedUntil - time.now, turn) }
        let batch = mailbox
        (mailbox, isTurnScheduled) = ([], false)
        drive.updateFreeSpace()
        endpoint.blockedUntil = time.now + drive.measuring { core.turn(batch) }
        if let error = storage.failure, error.isSafetyViolation { time.fail(.safetyChecks, "\(name): \(error)") }
        for text in core.checkInvariants() { time.fail(.invariants, "\(name): \(text)") }
        checkTombstoneRuns()
        if core.integrityChecker.quarantineCount > 0, !drive.wasCorrupted {
            time.fail(.digests, "\(name) quarantined a replica although its backend is intact")
        }
        if core.cluster.isRolledBack, !drive.wasRestored {
            time.fail(.invariants, "\(name) was rejected as rolled back although its directory was never restored")
        }
        if storage.appendedPosition > storage.durablePosition { wake(storage.journal) }
        if storage.view.isFlushing, storage.pendingFlushJob == nil { wake(storage.flusher) }
        while scheduledReads < storage.prefetcher.pool?.queuedCount ?? 0 {
            scheduledReads += 1
            after(readerDelay(), read)
        }
    }

    /// Compares the cache with a plain scan, which bypasses the simulated disk so that it changes no timing.
    private func checkTombstoneRuns() {
        let view = storage.view
        for (index, runs) in view.tombstoneRuns.runs.enumerated() where !runs.isEmpty && !drive.wasCorrupted {
            let partition = PartitionID(UInt16(index))
            let isWiped = view.active.partitions[index].isWiped || view.flushing.partitions[index].isWiped
            let stored = isWiped ? [:] : drive.backend.state.withLock { $0.content.records[partition] ?? [:] }
            let entries = StorageView.merge(
                view.unflushedEntries(ScanRequest(partition: partition, limit: .max)),
                over: stored.sorted { $0.key < $1.key }.map { ScanPage.Entry(key: $0.key, record: $0.value) },
                values: false)
            for entry in entries where entry.record?.isTombstone == false {
                guard runs.contains(where: { $0.after < entry.key && entry.key <= $0.through }) else { continue }
                time.fail(.invariants, "\(name) would skip the value of \(entry.key) as a tombstone")
            }
            time.count(.tombstoneRuns)
        }
    }

    // MARK: The storage's threads

    private func notify(_ event: StorageEvent) {
        if case .prefetched = event { hasUnannouncedReads = true } else { put(.storage(event)) }
    }

    private func wake(_ worker: some StorageWorker, delay: UInt64 = 0) {
        guard !busyWorkers.contains(ObjectIdentifier(worker)) else { return }
        busyWorkers.append(ObjectIdentifier(worker))
        after(delay + drive.writeLatency(isFlush: worker === storage.flusher)) { [self] in
            drive.updateFreeSpace()
            var step = worker.step()
            while step == .worked { step = worker.step() }
            guard step != .ended else { return }
            busyWorkers.removeAll { $0 == ObjectIdentifier(worker) }
            if step == .retryLater { wake(worker, delay: 200_000) }
        }
    }

    /// Sometimes longer than a write and its flush.
    private func readerDelay() -> UInt64 { time.random.around(time.random.chance(0.05) ? 120_000 : 500) }

    /// Runs one arbitrary queued read, and announces it later.
    private func read() {
        scheduledReads -= 1
        guard let pool = storage.prefetcher.pool else { return }
        let duration = drive.measuring { pool.runQueuedRead(at: time.random.below(pool.queuedCount)) }
        guard hasUnannouncedReads else { return }
        hasUnannouncedReads = false
        after(duration + readerDelay()) { [self] in put(.storage(.prefetched)) }
    }
}
