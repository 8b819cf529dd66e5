import DequeModule
import KVOperations
import KVProtocols
import KVRedisCommands

/// Orders the publications (messages for subscribers) of group commits and the events of expired keys, and passes them
/// to the listeners. It passes them in slices, so that they neither stall the event loop nor overflow a listener's
/// session. If it cannot deliver an event, it reports a *gap*, which tells the listeners that events are missing.
final class Notifier {
    /// How many milliseconds a new leader holds back expiry events, so that listeners can report their subscriptions.
    static let holdMilliseconds: UInt64 = 1_000
    /// The size of the events that one call of `deliver` passes on: about 1,000 events with short keys.
    private static let sliceBytes: Int = 80 << 10

    private let layout: KeyLayout
    private let listeners: Listeners
    private let expirationsHeldUntil: UInt64
    private var expirations: [Expiration] = []
    private var expirationBytes: Int = 0
    private var backlog: Deque<Publication> = []
    private var backlogBytes: Int = 0
    private var hasGap = false
    /// Whether expirations were missed. This is a gap only if `expired` events are enabled.
    private var hasLostExpirations = false
    private var droppedExpirationCount: UInt64 = 0
    /// The database's root record (see `Root`), which holds the settings for keyspace events. It is known after the
    /// first group commit, and therefore once a listener has reported its subscriptions, because that report runs in a
    /// group commit.
    var root: Bytes? {
        didSet { isRootKnown = true }
    }
    private var isRootKnown = false

    init(layout: KeyLayout, listeners: Listeners, now: UInt64) {
        self.layout = layout
        self.listeners = listeners
        expirationsHeldUntil = now + Self.holdMilliseconds
    }

    /// Whether expirations are waiting for `root`, without which they cannot be turned into events.
    var needsRoot: Bool { !isRootKnown && !expirations.isEmpty }
    /// Whether events are waiting for delivery.
    var hasBacklog: Bool { !backlog.isEmpty }

    /// Delivers the events that are held back, at the end of the leadership. Returns true if no events remain.
    func flush() -> Bool {
        publishExpirations(now: .max)
        deliver()
        return backlog.isEmpty && expirations.isEmpty
    }

    /// Fetches the expirations from the host. This is the only method that may be called while the worker thread owns
    /// the listeners.
    func collectExpirations(from host: any ApplicationHost) {
        let dropped = host.droppedExpirationCount
        if exchange(&droppedExpirationCount, with: dropped) != dropped { hasLostExpirations = true }
        bufferExpirations(host.takeExpirations(tagged: layout.prefix))
    }

    /// Records a gap. Call this if a group commit's outcome is unknown. If that commit has taken effect, its events are
    /// lost: the batches that the listeners resend get their stored responses, and do not run again.
    func recordUnknownOutcome() { hasGap = true }

    /// Records that expirations were missed. Call this if keys may have expired without the store noticing.
    func recordLostExpirations() { hasLostExpirations = true }

    private func bufferExpirations(_ expired: [Expiration]) {
        for expiration in expired {
            guard expirationBytes < Expiration.maximumQueueBytes else { return hasLostExpirations = true }
            expirations.append(expiration)
            expirationBytes += expiration.memoryBytes
        }
    }

    /// Queues a group commit's publications. Call this once the group commit is durable. The `expired` events of keys
    /// that its commands saw as expired are queued before the commands' own events.
    func publishResults(of keyspace: Keyspace, now: UInt64) {
        let records: RecordSet = keyspace.records
        if !expirations.isEmpty, let events = ExpiryEvents(root: keyspace.initialRoot, layout: layout) {
            var deferredExpirations: [Expiration] = []
            for expiration in takeExpirations() {
                let isWritten: Bool = records.isWritten(expiration.key)
                if expiration.expiresAt <= records.now, isWritten || now >= expirationsHeldUntil {
                    enqueue(expiration, events)
                } else if !isWritten || records.writtenValue(of: expiration.key)?.expiresAt == expiration.expiresAt {
                    // Keep the expiration for later. An expiration that matches neither branch is dropped, because
                    // clients saw the record replaced before it expired.
                    deferredExpirations.append(expiration)
                }
            }
            bufferExpirations(deferredExpirations)
        } else if !expirations.isEmpty {
            _ = takeExpirations()
        }
        root = records.writtenValue(of: layout.rootKey)?.bytes ?? keyspace.initialRoot
        if keyspace.outbox.hasOverflowed { hasGap = true }
        for publication in keyspace.outbox.publications { enqueue(publication) }
    }

    /// Queues the events of expired keys. Call this between group commits.
    func publishExpirations(now: UInt64) {
        guard !expirations.isEmpty, now >= expirationsHeldUntil, isRootKnown || !listeners.expectsEvents else { return }
        let expired: [Expiration] = takeExpirations()
        guard let events = ExpiryEvents(root: root, layout: layout) else { return }
        for expiration in expired { enqueue(expiration, events) }
    }

    /// Delivers the next slice of the backlog. Only keyspace events count towards the slice's size, so a PUBLISH
    /// message waits only for the keyspace events before it.
    func deliver() {
        if exchange(&hasLostExpirations, with: false), !isRootKnown || ExpiryEvents(root: root, layout: layout) != nil {
            hasGap = true
        }
        if exchange(&hasGap, with: false) { listeners.reportGap() }
        guard !backlog.isEmpty else { return }
        // Delivery pauses while a listener is behind, but resumes if the backlog grows too large. The slow listener
        // then loses its session, instead of all listeners losing their events.
        let isPaused: Bool = listeners.isCongested && backlogBytes < Publication.maximumBytes / 2
        var remainingBytes: Int = isPaused ? 0 : Self.sliceBytes
        var messages: [(channel: Bytes, message: Bytes)] = []
        while let next = backlog.first, remainingBytes > 0 || !next.isEvent {
            backlog.removeFirst()
            backlogBytes -= next.memoryBytes
            if next.isEvent { remainingBytes -= next.memoryBytes }
            messages += next.messages
        }
        // Release the storage, which a burst of events can make large.
        if backlog.isEmpty { backlog = [] }
        listeners.publish(messages)
    }

    private func takeExpirations() -> [Expiration] {
        expirationBytes = 0
        return exchange(&expirations, with: [])
    }

    private func enqueue(_ expiration: Expiration, _ events: ExpiryEvents) {
        guard listeners.expectsEvents, let event = events.event(for: expiration.key, value: expiration.valuePrefix)
        else {
            return
        }
        enqueue(event)
    }

    private func enqueue(_ publication: Publication) {
        guard backlogBytes < Publication.maximumBytes else { return hasGap = hasGap || publication.isEvent }
        backlog.append(publication)
        backlogBytes += publication.memoryBytes
    }
}
