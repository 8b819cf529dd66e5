internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVLimits
internal import KVSecurity
internal import KVService
internal import KVSystem
internal import NIOCore
internal import Synchronization

/// Serves the reads that have a `wait` parameter, and lets equal requests share a `WaitGroup`. Thread-safe.
final class WaitingReads: Sendable {
    /// Everything that a response depends on, except `If-None-Match`. Different tokens never share a group.
    private struct GroupKey: Hashable {
        let target: [UInt8]
        let accept: String?
        let authorization: String?
        let grant: Grant
    }

    private let service: KeyService
    private let groups = Mutex<[GroupKey: WaitGroup]>([:])
    private let lastID = Atomic<Int>(0)

    init(service: KeyService) { self.service = service }

    /// Responds as soon as the subject differs from the request's `If-None-Match`, or with 304 when the time is over.
    func respond(_ request: RequestContext, _ wait: WaitParameter, for subject: WaitGroup.Subject) async throws
        -> Response
    {
        guard request.headers[.ifMatch] == nil, request.headers[.ifNoneMatch] != "*" else {
            throw Problem.badRequest(
                "bad_condition",
                "wait cannot be combined with If-Match or If-None-Match: *. Send the last ETag in If-None-Match, or "
                    + "omit the header to wait for an absent key")
        }
        let permit: StreamLimit.Permit = try service.acquireWatchPermit(for: request.grant)
        defer { withExtendedLifetime(permit) {} }
        request.cancelOnDisconnect()
        let deadline: NIODeadline = .now() + TimeAmount(wait.duration)
        // A cancelled request would close each group that it creates before it has joined.
        while !Task.isCancelled {
            let group: WaitGroup = try group(for: request, wait, subject)
            if let ending = await self.wait(for: request, in: group, until: deadline) {
                return try Self.response(to: request, ending)
            }
            await Task.yield()
        }
        throw Problem.waitAbandoned
    }

    /// Returns `nil` if the group has just closed.
    private func wait(for request: RequestContext, in group: WaitGroup, until deadline: NIODeadline) async
        -> Waiters.Ending?
    {
        let id: Int = lastID.wrappingAdd(1, ordering: .relaxed).newValue
        var timer: Scheduled<Void>?
        defer { timer?.cancel() }
        return await withTaskCancellationHandler {
            await withCheckedContinuation { reply in
                guard group.add(id, tags: Observation.tags(in: request.headers[.ifNoneMatch]), reply) else {
                    return reply.resume(returning: nil)
                }
                timer = request.loop.scheduleTask(deadline: deadline) { group.timeOut(id) }
                // The handler below has missed a cancellation from before the request was added.
                if Task.isCancelled { group.cancel(id) }
            }
        } onCancel: {
            group.cancel(id)
        }
    }

    private func group(for request: RequestContext, _ wait: WaitParameter, _ subject: WaitGroup.Subject)
        throws(ServiceError) -> WaitGroup
    {
        let key = GroupKey(
            target: Array("\(request.path)?\(wait.otherParameters)".utf8), accept: request.headers[.accept],
            authorization: request.headers[.authorization], grant: request.grant)
        let watch: AdmittedWatch = try service.sharedWatch(
            subject.watch, as: request.grant, isStillGranted: request.isStillGranted)
        return groups.locked { groups in
            if let group = groups[key] { return group }
            // A watch without requests holds no permit, so the number of such watches needs its own bound.
            let group = WaitGroup(
                subject, watch, service: service, on: request.loop, lingers: groups.count < service.maximumWatches
            ) { self.groups.locked { $0[key] = nil } }
            groups[key] = group
            return group
        }
    }

    private static func response(to request: RequestContext, _ ending: Waiters.Ending) throws(Problem) -> Response {
        guard request.isStillGranted() else { throw .invalidToken }
        switch ending {
        case .failed(let problem): throw problem
        case .unchanged(let result):
            return (result.response?.notModified ?? PreparedResponse(.notModified, fields: [.noStore])).response
        case .changed(let result):
            guard let response = result.response else { throw StatusMapping.keyNotFoundProblem }
            return response.response
        }
    }
}

extension Problem {
    /// Ends a request whose client has disconnected.
    static let waitAbandoned: Problem = .serviceUnavailable("not_ready", "the request was cancelled")

    static func cannotWait(with parameter: String) -> Problem {
        .badRequest("bad_parameter", "wait cannot be combined with \(parameter); remove one of them")
    }
}
