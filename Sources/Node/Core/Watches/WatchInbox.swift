import KVSystem
import KVPeers
import NIOCore
import Synchronization

/// Passes events from the tasks that serve watches to the node's core (its event loop), and deliveries back to those
/// tasks. The inbox is separate from the core's mailbox, so that a watch can end while the core is blocked.
/// Thread-safe.
final class WatchInbox: Sendable {
    enum Event: Sendable {
        /// The watch with this ID has opened, and starts at the cursor.
        case join(Int, WatchScope, WatchCursor)
        /// The watch with this ID is ready for its next delivery.
        case ready(Int)
        case leave(Int)
        /// A leader's reply to a poll; `nil` if no reply arrived in time.
        case reply(WatchPoll, PeerReply?)
    }

    private typealias Waiter = CheckedContinuation<WatchDelivery?, Never>

    private struct Watch {
        let fastPath: WatchFastPath?
        /// The watch's task, while it waits for a delivery.
        var waiter: Waiter?
    }

    private struct State {
        var events: [Event] = []
        var openWatches: [Int: Watch] = [:]
        var lastID: Int = 0
        var isClosed: Bool = false
    }

    private let state = Mutex(State())
    private let isSignaled = Atomic(false)
    private let wakeCore: @Sendable () -> Void

    init(wakeCore: @escaping @Sendable () -> Void = {}) { self.wakeCore = wakeCore }

    // MARK: Called by watch tasks

    /// Opens a watch, and returns its ID.
    func join(_ scope: WatchScope, from start: WatchCursor, fastPath: WatchFastPath? = nil) -> Int {
        state.locked { state in
            state.lastID += 1
            if !state.isClosed {
                state.openWatches[state.lastID] = Watch(fastPath: fastPath)
                state.events.append(.join(state.lastID, scope, start))
            }
            return state.lastID
        }
    }

    /// Waits for the next delivery; `nil` once the watch has ended.
    func next(for id: Int) async -> WatchDelivery? {
        await withCheckedContinuation { waiter in
            let isOpen: Bool = state.locked { state in
                guard let index = state.openWatches.index(forKey: id) else { return false }
                state.openWatches.values[index].waiter = waiter
                state.events.append(.ready(id))
                return true
            }
            if isOpen { signal() } else { waiter.resume(returning: nil) }
        }
    }

    /// Ends a watch. Idempotent.
    func leave(_ id: Int) {
        guard let watch = state.locked({ $0.openWatches.removeValue(forKey: id) }) else { return }
        post(.leave(id))
        watch.waiter?.resume(returning: nil)
    }

    /// Ends the watches that are open now.
    func endAll() {
        for id in state.locked({ Array($0.openWatches.keys) }) { leave(id) }
    }

    // MARK: Called by the core

    var hasEvents: Bool { isSignaled.load(ordering: .relaxed) }

    func post(_ event: Event) {
        state.locked { if !$0.isClosed { $0.events.append(event) } }
        signal()
    }

    func takeEvents() -> [Event] {
        guard isSignaled.exchange(false, ordering: .acquiringAndReleasing) else { return [] }
        return state.locked { exchange(&$0.events, with: []) }
    }

    /// Passes a delivery to the watch's fast path if possible, and otherwise to its task. Returns whether the watch is
    /// already ready for its next delivery. If not, a `ready` event follows when the watch becomes ready.
    func deliver(_ delivery: WatchDelivery, to id: Int) -> Bool {
        if delivery.bytes <= WatchFastPath.maximumBytes, let fastPath = state.locked({ $0.openWatches[id]?.fastPath }) {
            guard fastPath.loop.inEventLoop else {
                fastPath.loop.execute { if self.deliver(delivery, to: id) { self.post(.ready(id)) } }
                return false
            }
            if fastPath.trySend(delivery.report) { return true }
        }
        state.locked { $0.openWatches[id]?.waiter.take() }?.resume(returning: delivery)
        return false
    }

    /// Ends all current and future watches.
    func close() {
        state.locked { $0.isClosed = true }
        endAll()
    }

    private func signal() {
        if !isSignaled.exchange(true, ordering: .acquiringAndReleasing) { wakeCore() }
    }
}
