/// Decides when calls to one server are sent, and which calls share a request. Reads and writes use separate queues.
///
/// A call is sent immediately while few requests are in flight. Otherwise it waits until one of those requests
/// completes, or has been in flight for `maximumQueueDelay`.
struct CallQueue<Call: Sendable>: Sendable {
    typealias Instant = ContinuousClock.Instant

    /// The maximum time that an in-flight request, which may be stalled, can keep calls waiting.
    static var maximumQueueDelay: Duration { .milliseconds(10) }
    private static var maximumInFlight: Int { 2 }
    /// The maximum number of calls in a request. A node runs this many operations of a batch concurrently, so a stalled
    /// operation cannot delay the other calls in its request.
    private static var maximumCalls: Int { 64 }
    /// The size in bytes at which a request is full. The last call may take a request beyond this size, but the request
    /// then still fits the size limit of a node's HTTP fast path.
    private static var targetBytes: Int { 46 << 10 }

    private var inFlight: [(id: UInt64, since: Instant)] = []
    private var lastID: UInt64 = 0
    private var waitingCalls: [Call] = []
    private var waitingBytes: Int = 0

    /// The time by which the waiting calls must be sent with `takeRequest`; `nil` if no call is waiting.
    var sendDeadline: Instant? { waitingCalls.isEmpty ? nil : inFlight.first.map { $0.since + Self.maximumQueueDelay } }

    /// Starts a request for a single call, and returns the request's ID. Returns `nil` if the call should be queued
    /// instead.
    mutating func startSingleCallRequest(at now: Instant) -> UInt64? {
        waitingCalls.isEmpty && hasCapacity(at: now) ? start(at: now) : nil
    }

    mutating func add(_ call: Call, bytes: Int) {
        waitingCalls.append(call)
        waitingBytes += bytes
    }

    /// Removes and returns the calls to send now. Call this after each change, and at `sendDeadline`.
    mutating func takeRequest(at now: Instant) -> (id: UInt64, calls: [Call])? {
        let isFull: Bool = waitingCalls.count >= Self.maximumCalls || waitingBytes >= Self.targetBytes
        guard !waitingCalls.isEmpty, hasCapacity(at: now) || isFull else { return nil }
        waitingBytes = 0
        return (start(at: now), exchange(&waitingCalls, with: []))
    }

    mutating func finish(_ id: UInt64) { inFlight.removeAll { $0.id == id } }

    private mutating func hasCapacity(at now: Instant) -> Bool {
        inFlight.removeAll { now >= $0.since + Self.maximumQueueDelay }
        return inFlight.count < Self.maximumInFlight
    }

    private mutating func start(at now: Instant) -> UInt64 {
        lastID += 1
        // Full requests are sent even when `maximumInFlight` requests are in flight. Such additional requests are not
        // tracked, so they cannot prolong another call's wait.
        if inFlight.count < Self.maximumInFlight { inFlight.append((lastID, now)) }
        return lastID
    }
}
