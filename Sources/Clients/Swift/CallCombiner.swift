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

    /// Identifies a request in flight. Later calls to the same destination may be queued behind that request, so pass
    /// this value to `release` when the request completes.
    struct RequestHandle: Sendable {
        fileprivate let destination: Destination
        fileprivate let id: UInt64
    }

    private enum Admission {
        case sendIndividually(RequestHandle?)
        case queued
        /// The check of whether the server supports streamed batches has not finished.
        case checkingSupport
    }

    private struct DestinationState {
        var queue: CallQueue<CombinedCall> = CallQueue()
        var headers: [(String, String)] = []
        /// Whether an empty batch has shown that the server, and any proxy in front of it, supports streamed batches.
        var supportsStreamedBatches: Bool = false
        /// Whether the empty batch that checks for support is in flight.
        var isCheckingSupport: Bool = false
        /// Until this time, calls are sent individually.
        var batchingPausedUntil: ContinuousClock.Instant?
        /// Whether a timer is scheduled to send the queued calls.
        var hasTimer: Bool = false
    }

    /// How long calls are sent individually after a server has shown that it does not support streamed batches.
    private static let unsupportedBackoff: Duration = .seconds(60)
    /// How long calls are sent individually after a batch has failed, or had values so large that separate requests are
    /// cheaper.
    private static let failureBackoff: Duration = .seconds(1)

    private let transport: Transport
    private let destinations: Mutex<[Destination: DestinationState]> = Mutex([:])
    private let supportCheckWaiters = ProbeWaiters()

    init(_ transport: Transport) { self.transport = transport }

    /// Sends the call in a batch and returns its outcome, or returns `.sendIndividually` if the caller must send a
    /// separate request.
    /// - Parameters:
    ///   - supportCheckTimeout: how long the call may wait to learn whether the server supports streamed batches.
    ///   - makeCall: creates the call, or returns `nil` if the call cannot be combined.
    func submit(
        to destination: Destination, headers: [(String, String)], supportCheckTimeout: Duration,
        _ makeCall: () throws(StoreError) -> CombinedCall?
    ) async throws(StoreError) -> CombinedCall.Delivery {
        var admission: Admission = admit(to: destination, headers: headers)
        if case .checkingSupport = admission {
            await awaitSupportCheck(of: destination, timeout: supportCheckTimeout)
            admission = admit(to: destination, headers: headers)
        }
        switch admission {
        case .sendIndividually(let handle): return .sendIndividually(handle)
        case .checkingSupport: return .sendIndividually(nil)
        case .queued: break
        }
        guard let call = try makeCall() else { return .sendIndividually(nil) }
        return await call.wait {
            updateAndSend(destination) { state in
                state.headers = headers
                state.queue.add(call, bytes: call.json.count)
            }
        }
    }

    func release(_ handle: RequestHandle) { updateAndSend(handle.destination) { $0.queue.finish(handle.id) } }

    /// Decides whether a call is sent individually or queued. If the call would be queued, but the server is not known
    /// to support streamed batches, starts a check for that support instead.
    private func admit(to destination: Destination, headers: [(String, String)]) -> Admission {
        let now: ContinuousClock.Instant = .now
        let (admission, startsCheck): (Admission, Bool) = destinations.locked { destinations in
            func admit(to state: inout DestinationState) -> (Admission, Bool) {
                if state.isCheckingSupport { return (.checkingSupport, false) }
                if let until = state.batchingPausedUntil, now < until { return (.sendIndividually(nil), false) }
                if let id = state.queue.startSingleCallRequest(at: now) {
                    return (.sendIndividually(RequestHandle(destination: destination, id: id)), false)
                }
                guard !state.supportsStreamedBatches else { return (.queued, false) }
                state.isCheckingSupport = true
                return (.checkingSupport, true)
            }
            return admit(to: &destinations[destination, default: DestinationState()])
        }
        if startsCheck { send([], to: destination, headers: headers, in: nil) }
        return admission
    }

    /// Waits for the check of whether the server supports streamed batches, so that a client's first burst does not
    /// open a connection for each call.
    private func awaitSupportCheck(of destination: Destination, timeout: Duration) async {
        let deadline: ContinuousClock.Instant = .now + timeout
        while !Task.isCancelled, ContinuousClock.now < deadline {
            let finishedCheckCount: UInt64 = supportCheckWaiters.finishedCount
            guard destinations.locked({ $0[destination]?.isCheckingSupport == true }) else { return }
            await supportCheckWaiters.wait(after: finishedCheckCount, timeout: .milliseconds(50))
        }
    }

    /// Applies `change` to the destination's state, and then sends the queued calls that need not wait any longer.
    private func updateAndSend(_ destination: Destination, _ change: (inout DestinationState) -> Void) {
        let now: ContinuousClock.Instant = .now
        let (request, headers, timerDelay) = destinations.locked { destinations in
            func step(_ state: inout DestinationState) -> (
                (id: UInt64, calls: [CombinedCall])?, [(String, String)], Duration?
            ) {
                change(&state)
                let request = state.queue.takeRequest(at: now)
                let timerDelay: Duration? = state.hasTimer ? nil : state.queue.sendDeadline.map { $0 - now }
                if timerDelay != nil { state.hasTimer = true }
                return (request, state.headers, timerDelay)
            }
            return step(&destinations[destination, default: DestinationState()])
        }
        if let timerDelay {
            HTTPClient.defaultEventLoopGroup.any().scheduleTask(in: TimeAmount(timerDelay)) { [weak self] in
                self?.updateAndSend(destination) { $0.hasTimer = false }
            }
        }
        guard let request else { return }
        let handle = RequestHandle(destination: destination, id: request.id)
        if request.calls.count == 1 {
            if !request.calls[0].deliver(.sendIndividually(handle)) { release(handle) }
        } else {
            let requests: [[CombinedCall]] = CombinedCall.groupIntoRequests(
                for: request.calls.filter { $0.markSent() }, at: now)
            for calls in requests { send(calls, to: destination, headers: headers, in: handle) }
            if requests.isEmpty { release(handle) }
        }
    }

    /// Sends the calls as one streamed batch. With no calls and no `handle`, the batch checks whether the server
    /// supports streamed batches.
    private func send(
        _ calls: [CombinedCall], to destination: Destination, headers: [(String, String)], in handle: RequestHandle?
    ) {
        Task {
            let batch = StreamedBatch(calls, to: destination.address)
            let verdict: StreamedBatch.Assessment = await batch.send(over: transport, headers: headers)
            updateAndSend(destination) { state in
                if let handle { state.queue.finish(handle.id) } else { state.isCheckingSupport = false }
                switch verdict {
                case .worthwhile where handle == nil:
                    (state.supportsStreamedBatches, state.batchingPausedUntil) = (true, nil)
                case .worthwhile: break
                case .notWorthwhile: state.batchingPausedUntil = .now + Self.failureBackoff
                case .unsupported:
                    (state.supportsStreamedBatches, state.batchingPausedUntil) = (false, .now + Self.unsupportedBackoff)
                }
            }
            if handle == nil { supportCheckWaiters.wakeAll() }
        }
    }
}
