import KVProtocols
import KVReplication
import KVStorage
import KVPeers
import Logging
import NIOCore

/// Runs the core on its event loop, and owns its mailbox. The rest of the node may call this class from any thread.
///
/// The core shares the event loop of the peer links. Everything that one iteration of the loop reads from all sockets
/// is handled in one call of `NodeCore.turn`, and the resulting messages are sent in the same iteration. A message
/// therefore costs no thread switch, and messages that arrive together are handled and synced as one batch, without
/// added delay.
///
/// `@unchecked Sendable`: the mutable properties are accessed only on `loop`'s thread.
final class CoreLoop: NIOScheduledCallbackHandler, @unchecked Sendable {
    /// How much time the core may spend in turns before the next `pause`.
    private static let workBetweenPauses: TimeAmount = .milliseconds(20)
    private static let pauseDuration: TimeAmount = .microseconds(100)
    /// The loop counts as idle if a newly queued task starts within this time, because then no other work was queued
    /// before the task.
    private static let idleThreshold: TimeAmount = .microseconds(10)
    private static let maximumIdleChecks: Int = 64

    private let loop: any EventLoop
    private let mailbox: Mailbox
    private var core: NodeCore?
    /// When the earliest timer fires: `milliseconds` on the core's clock, and `deadline` on the loop's clock. A
    /// superseded timer is not cancelled, because an extra turn is harmless.
    private var nextTurn: (milliseconds: UInt64, deadline: NIODeadline)?
    private var workSincePause: TimeAmount = .zero
    private var isPaused: Bool = false

    /// Carries the closure `make` to the loop. `@unchecked Sendable`: only the loop accesses the closure afterwards.
    private final class CoreFactory: @unchecked Sendable {
        let make: () -> NodeCore

        init(_ make: @escaping () -> NodeCore) { self.make = make }
    }

    init(loop: any EventLoop, mailbox: Mailbox = Mailbox()) {
        self.loop = loop
        self.mailbox = mailbox
    }

    /// Calls `make` on the loop, which from then on owns everything that `make` captures. Commands that were queued
    /// earlier wait until the core exists.
    func start(_ make: @escaping () -> NodeCore) {
        let factory = CoreFactory(make)
        loop.execute { [self] in
            core = factory.make()
            runTurn()
        }
    }

    /// Adds a command, from any thread. Costs one lock, and at most one wake-up for all commands until the next turn.
    /// - Returns: `false` when the core has stopped, or is so far behind that a peer's messages were dropped.
    @discardableResult
    func enqueue(_ command: CoreCommand) -> Bool {
        let (isAccepted, needsWakeUp) = mailbox.put(command)
        if needsWakeUp { loop.execute { [self] in runTurn() } }
        return isAccepted
    }

    private func runTurn() {
        guard let core, !core.isStopped, !isPaused else { return }
        guard workSincePause < Self.workBetweenPauses else { return pause() }
        let began: NIODeadline = loop.now
        mailbox.take(core.turn)
        workSincePause += loop.now - began
        guard core.isStopped else { return core.watchers.hasPendingWatchers ? pause() : scheduleTurn(of: core) }
        core.turn(mailbox.close())
        self.core = nil
    }

    /// Suspends turns briefly so that SwiftNIO reads its sockets, which it does only when its task queue is empty.
    /// Watchers and other threads can post a command during every turn. Without a pause, the peers' heartbeats would
    /// stay unread for as long as such commands keep arriving.
    private func pause() {
        (isPaused, workSincePause) = (true, .zero)
        resumeWhenIdle(attempts: Self.maximumIdleChecks)
    }

    /// Starts the timer that ends the pause, but only after the queued tasks, and the tasks that they queue, have run.
    /// Those tasks could otherwise outlast the pause.
    /// - Parameter attempts: how many more times to check whether the loop is idle. The timer starts after the last
    ///   check in any case.
    private func resumeWhenIdle(attempts: Int) {
        let queuedAt: NIODeadline = loop.now
        loop.execute { [self] in
            if attempts > 1, loop.now - queuedAt > Self.idleThreshold { return resumeWhenIdle(attempts: attempts - 1) }
            loop.scheduleTask(in: Self.pauseDuration) { [self] in
                isPaused = false
                runTurn()
            }
        }
    }

    private func scheduleTurn(of core: NodeCore) {
        let delay = core.millisecondsUntilNextTurn
        let dueAt = core.context.now + delay
        if let nextTurn, nextTurn.milliseconds <= dueAt { return }
        let deadline = NIODeadline.now() + .milliseconds(Int64(delay))
        do {
            try loop.scheduleCallback(at: deadline, handler: self)
            nextTurn = (dueAt, deadline)
        } catch {
            core.context.logger.error("failed to schedule the node's timer", metadata: ["error": "\(error)"])
        }
    }

    func handleScheduledCallback(eventLoop: some EventLoop) {
        if let deadline = nextTurn?.deadline, deadline <= .now() { nextTurn = nil }
        runTurn()
    }

    // MARK: - Requests

    /// Runs one operation. `completion` is called once, on the loop or before this returns.
    func submit(
        _ partition: PartitionID, _ operation: Operation, deadline: UInt64,
        completion: @escaping @Sendable (OperationResult) -> Void
    ) {
        if !enqueue(.operation(partition, operation, deadline: deadline, completion: completion)) {
            completion(OperationResult(outcome: .rejected(.failed), leader: nil))
        }
    }

    func sendRequest(_ node: NodeID, _ request: PeerRequest, deadline: UInt64) async -> PeerReply? {
        await withCheckedContinuation { continuation in
            let isAccepted = enqueue(
                .sendRequest(node, request, deadline: deadline) { continuation.resume(returning: $0) })
            if !isAccepted { continuation.resume(returning: nil) }
        }
    }

    func read(_ partition: PartitionID, _ key: Key) async -> Result<Record?, StorageError> {
        await withCheckedContinuation { continuation in
            let isAccepted = enqueue(.read(partition, key) { continuation.resume(returning: $0) })
            if !isAccepted { continuation.resume(returning: .failure(Self.stoppedError)) }
        }
    }

    func listLocally(_ request: ListRequest) async -> ListReply? {
        await withCheckedContinuation { continuation in
            let isAccepted = enqueue(.listLocally(request) { continuation.resume(returning: $0) })
            if !isAccepted { continuation.resume(returning: nil) }
        }
    }

    /// Returns a snapshot of the core's state for heartbeats, health and metrics.
    func report() async -> CoreReport? {
        await withCheckedContinuation { continuation in
            let isAccepted = enqueue(.report { continuation.resume(returning: $0) })
            if !isAccepted { continuation.resume(returning: nil) }
        }
    }

    /// Runs `body` within a turn of the core, without waiting for it. If the core has stopped, calls `body` immediately
    /// with `nil`.
    func run(_ body: @escaping @Sendable (NodeCore?) -> Void) {
        if !enqueue(.perform(body)) { body(nil) }
    }

    /// Runs `body` within a turn of the core. Returns `nil` if the core has stopped.
    func perform<Value: Sendable>(_ body: @escaping @Sendable (NodeCore) -> Value) async -> Value? {
        await withCheckedContinuation { continuation in
            run { continuation.resume(returning: $0.map(body)) }
        }
    }

    /// Waits until all writes staged for the journal so far are durable, which can take hours while the disk is full.
    /// - Returns: `false` if the staged writes will never be durable, or if the task is cancelled because the node is
    ///   stopping.
    func waitUntilDurable() async -> Bool {
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let isAccepted = enqueue(.whenDurable { continuation.resume(returning: $0) })
                if !isAccepted { continuation.resume(returning: false) }
            }
        } onCancel: {
            enqueue(.cancelDurabilityWaits)
        }
    }

    /// Transfers leadership. Returns when other nodes have taken over this node's partitions or no node can take over,
    /// or after a timeout of a few seconds. The node keeps serving.
    func transferLeadership() async {
        await withCheckedContinuation { continuation in
            if !enqueue(.transferLeadership { continuation.resume() }) { continuation.resume() }
        }
    }

    /// Rejects new operations, and returns when none is in progress, or after a second at the latest.
    func drainOperations() async {
        await withCheckedContinuation { continuation in
            if !enqueue(.drainOperations { continuation.resume() }) { continuation.resume() }
        }
    }

    /// Abandons every operation and stops the storage cleanly, which blocks the loop until all writes are flushed to
    /// the backend. Shut down the peer links first.
    func stop() async -> StorageError? {
        await withCheckedContinuation { (continuation: CheckedContinuation<StorageError?, Never>) in
            let isAccepted = enqueue(.stop { continuation.resume(returning: $0) })
            if !isAccepted { continuation.resume(returning: nil) }
        }
    }

    static let stoppedError = StorageError(.closed, "the node is stopping")
}
