internal import AsyncHTTPClient
internal import KVSystem
internal import NIOCore
internal import Synchronization

/// Combines a client's concurrent calls to one server into streamed batches: requests that carry several operations,
/// and whose responses deliver the results one by one.
final class CallCombiner: Sendable {
    /// A server and a kind of call. Reads do not share requests with writes, because writes wait for the disk.
    struct Destination: Hashable, Sendable {
        let address: ServerAddress
        let isWrite: Bool
    }

    /// Identifies a request in flight, which can make later calls queue. Pass it to `release` when the request
    /// completes.
    struct Slot: Sendable {
        fileprivate let destination: Destination
        fileprivate let id: UInt64
    }

    private enum Admission {
        case alone(Slot?)
        case queued
        /// The check of whether the server supports streamed batches has not finished.
        case undecided
    }

    private struct Lane {
        var queue: CallQueue<CombinedCall> = CallQueue()
        var headers: [(String, String)] = []
        /// Whether an empty batch has shown that the server, and any proxy in front of it, supports streamed batches.
        var isSupported: Bool = false
        /// Whether the empty batch that checks for support is in flight.
        var isChecking: Bool = false
        /// Until this time, calls are sent individually.
        var pausedUntil: ContinuousClock.Instant?
        var hasTimer: Bool = false
    }

    /// How long calls are sent individually after a server has shown that it does not support streamed batches.
    private static let unsupportedBackoff: Duration = .seconds(60)
    /// How long calls are sent individually after a batch has failed, or had values so large that separate requests are
    /// cheaper.
    private static let failureBackoff: Duration = .seconds(1)

    private let transport: Transport
    private let lanes: Mutex<[Destination: Lane]> = Mutex([:])
    private let checks = ProbeWaiters()

    init(_ transport: Transport) { self.transport = transport }

    /// Sends the call in a batch and returns its outcome, or returns `.alone` if the caller must send a separate
    /// request.
    /// - Parameters:
    ///   - supportCheckTimeout: how long the call may wait to learn whether the server supports streamed batches.
    ///   - makeCall: creates the call, or returns `nil` if the call cannot be combined.
    func submit(
        to destination: Destination, headers: [(String, String)], supportCheckTimeout: Duration,
        _ makeCall: () throws(StoreError) -> CombinedCall?
    ) async throws(StoreError) -> CombinedCall.Delivery {
        var admission: Admission = admit(to: destination, headers: headers)
        if case .undecided = admission {
            await awaitSupportCheck(of: destination, limit: supportCheckTimeout)
            admission = admit(to: destination, headers: headers)
        }
        switch admission {
        case .alone(let slot): return .alone(slot)
        case .undecided: return .alone(nil)
        case .queued: break
        }
        guard let call = try makeCall() else { return .alone(nil) }
        return await call.wait {
            advance(destination) { lane in
                lane.headers = headers
                lane.queue.add(call, bytes: call.json.count)
            }
        }
    }

    func release(_ slot: Slot) { advance(slot.destination) { $0.queue.finish(slot.id) } }

    /// Decides whether a call is sent individually or queued. The first call that could be queued starts the check for
    /// whether the server supports streamed batches.
    private func admit(to destination: Destination, headers: [(String, String)]) -> Admission {
        let now: ContinuousClock.Instant = .now
        let (admission, startsCheck): (Admission, Bool) = lanes.locked { lanes in
            func admit(to lane: inout Lane) -> (Admission, Bool) {
                if lane.isChecking { return (.undecided, false) }
                if let until = lane.pausedUntil, now < until { return (.alone(nil), false) }
                if let id = lane.queue.startAlone(at: now) {
                    return (.alone(Slot(destination: destination, id: id)), false)
                }
                guard !lane.isSupported else { return (.queued, false) }
                lane.isChecking = true
                return (.undecided, true)
            }
            return admit(to: &lanes[destination, default: Lane()])
        }
        if startsCheck { send([], to: destination, headers: headers, in: nil) }
        return admission
    }

    /// Waits for the check of whether the server supports streamed batches, so that a client's first burst does not
    /// open a connection for each call.
    private func awaitSupportCheck(of destination: Destination, limit: Duration) async {
        let deadline: ContinuousClock.Instant = .now + limit
        while !Task.isCancelled, ContinuousClock.now < deadline {
            let seen: UInt64 = checks.finished
            guard lanes.locked({ $0[destination]?.isChecking == true }) else { return }
            await checks.wait(after: seen, limit: .milliseconds(50))
        }
    }

    /// Applies `change` to the destination's state, and then sends the queued calls that need not wait any longer.
    private func advance(_ destination: Destination, _ change: (inout Lane) -> Void) {
        let now: ContinuousClock.Instant = .now
        let (request, headers, timer) = lanes.locked { lanes in
            func step(_ lane: inout Lane) -> ((id: UInt64, calls: [CombinedCall])?, [(String, String)], Duration?) {
                change(&lane)
                let request = lane.queue.takeRequest(at: now)
                let timer: Duration? = lane.hasTimer ? nil : lane.queue.dueAt.map { $0 - now }
                if timer != nil { lane.hasTimer = true }
                return (request, lane.headers, timer)
            }
            return step(&lanes[destination, default: Lane()])
        }
        if let timer {
            HTTPClient.defaultEventLoopGroup.any().scheduleTask(in: TimeAmount(timer)) { [weak self] in
                self?.advance(destination) { $0.hasTimer = false }
            }
        }
        guard let request else { return }
        let slot = Slot(destination: destination, id: request.id)
        if request.calls.count == 1 {
            if !request.calls[0].deliver(.alone(slot)) { release(slot) }
        } else {
            let requests: [[CombinedCall]] = CombinedCall.requests(for: request.calls.filter { $0.markSent() }, at: now)
            for calls in requests { send(calls, to: destination, headers: headers, in: slot) }
            if requests.isEmpty { release(slot) }
        }
    }

    private func send(_ calls: [CombinedCall], to destination: Destination, headers: [(String, String)], in slot: Slot?)
    {
        Task {
            let batch = StreamedBatch(calls, to: destination.address)
            let verdict: StreamedBatch.Verdict = await batch.send(over: transport, headers: headers)
            advance(destination) { lane in
                if let slot { lane.queue.finish(slot.id) } else { lane.isChecking = false }
                switch verdict {
                case .worked where slot == nil: (lane.isSupported, lane.pausedUntil) = (true, nil)
                case .worked: break
                case .notWorthwhile: lane.pausedUntil = .now + Self.failureBackoff
                case .unsupported: (lane.isSupported, lane.pausedUntil) = (false, .now + Self.unsupportedBackoff)
                }
            }
            if slot == nil { checks.wakeAll() }
        }
    }
}
