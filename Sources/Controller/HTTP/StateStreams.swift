internal import HTTPTypes
internal import HummingbirdCore
internal import KVController
internal import KVDocuments
internal import KVHTTP
internal import KVSecurity
internal import NIOCore

/// Serves `/stream` and `/events`: the state and events of the cluster, as server-sent events. Every stream polls at
/// its own pace, so a slow reader costs no memory and loses no event. All streams close once `EventStreams.endAll` has
/// been called.
final class StateStreams: Sendable {
    private static let pollInterval = StateSampler.interval
    /// The maximum number of polls between two state messages.
    private static let maximumPollsWithoutState = 4
    /// The number of polls without an event after which a keep-alive comment is sent.
    private static let keepAlivePollCount = 20
    /// The maximum number of events that the controller returns at a time.
    private static let pageLength = 1_000

    private let service: any ControllerService
    private let sampler: StateSampler
    private let streams: EventStreams

    init(service: any ControllerService, streams: EventStreams) {
        self.service = service
        self.streams = streams
        sampler = StateSampler(service: service)
    }

    // MARK: State

    func respondWithState(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head)
        let query = try QueryParameters(request.query, allowed: ["changes"])
        guard try query.boolean("changes") ?? false else {
            guard request.headers[.lastEventID] == nil else {
                throw Problem.badRequest("bad_event_id", "this stream has no events to resume; add changes=true")
            }
            return try streamState(for: request.streamClient)
        }
        return try await streamChanges(after: try startEventID(request, nil), for: request.streamClient)
    }

    /// Returns a stream that sends the full state on every change, and at least every 2 seconds.
    func streamState(for client: EventStreams.Client = .unauthenticated) throws -> Response {
        try streams.stream(for: client) { [self] writer in
            var lastSent: StateSample?
            var pollsSinceMessage = 0
            while !streams.shouldEnd {
                let sample = try await sampler.current()
                pollsSinceMessage += 1
                if pollsSinceMessage >= StateStreams.maximumPollsWithoutState
                    || sample.stateWithoutTimes != lastSent?.stateWithoutTimes
                {
                    try await writer.write(StateStreams.message(event: "state", data: try sample.encoded()))
                    (lastSent, pollsSinceMessage) = (sample, 0)
                }
                try await Task.sleep(until: sample.expiresAt, clock: .continuous)
            }
        }
    }

    /// Returns a stream that sends the full state once, and then the state's changes and the cluster events with IDs
    /// above `start`. If nothing has changed, the stream sends an empty change every 2 seconds.
    private func streamChanges(after start: UInt64?, for client: EventStreams.Client) async throws -> Response {
        let start = try await resolveStartID(start)
        return try streams.stream(for: client) { [self] writer in
            var lastEventID = start
            var lastSent: StateSample?
            var pollsSinceMessage = 0
            while !streams.shouldEnd {
                let sample = try await sampler.current()
                pollsSinceMessage += 1
                if let previous = lastSent {
                    let changes = try sample.encodedChanges(since: previous)
                    if changes != nil || pollsSinceMessage >= StateStreams.maximumPollsWithoutState {
                        let data = changes ?? Array("{}".utf8)
                        try await writer.write(StateStreams.message(event: "changes", data: data))
                        pollsSinceMessage = 0
                    }
                } else {
                    try await writer.write(StateStreams.message(event: "state", data: try sample.encoded()))
                    pollsSinceMessage = 0
                }
                lastSent = sample
                for event in try await nextEvents(after: &lastEventID, for: client.grant) {
                    try await writer.write(
                        StateStreams.message(id: event.id, event: "event", data: try JSON.encode(event)))
                }
                try await Task.sleep(until: sample.expiresAt, clock: .continuous)
            }
        }
    }

    // MARK: Events

    func respondWithEvents(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head)
        let query = try QueryParameters(request.query, allowed: ["after", "limit"])
        let limit = try query.integer("limit", in: 1...1_000)
        let after = try query.integer("after", in: 0...Int.max).map(UInt64.init)
        guard await service.location() == .here else {
            throw ControllerError(.notActive, "Events are unavailable because no controller is active. Run kv status.")
        }
        guard AcceptList(request.headers[.accept]).explicitlyAccepts("text/event-stream") else {
            let start: UInt64? = try startEventID(request, after)
            return try JSON.response(await listEvents(after: start, limit: limit ?? 100, for: request.grant))
        }
        guard limit == nil else {
            throw Problem.badRequest("bad_parameter", "limit cannot be used with an event stream; remove the parameter")
        }
        return try await streamEvents(after: try startEventID(request, after), for: request.streamClient)
    }

    /// Like `ControllerService.events`, but only the events that `grant` may see count towards `limit`.
    private func listEvents(after start: UInt64?, limit: Int, for grant: Grant) async -> EventsDocument {
        var visible: [ClusterEvent] = []
        var position: UInt64 = start ?? 0
        while start == nil || visible.count < limit {
            let page: [ClusterEvent] = await service.events(after: position, limit: Self.pageLength).events
            visible += page.filter(grant.maySee)
            guard page.count == Self.pageLength, let last = page.last else { break }
            position = last.id
        }
        return EventsDocument(events: Array(start == nil ? visible.suffix(limit) : visible.prefix(limit)))
    }

    /// Returns a stream's next events, and advances `position` past them and past those that `grant` may not see.
    private func nextEvents(after position: inout UInt64?, for grant: Grant) async throws -> [ClusterEvent] {
        position = try await resolveStartID(position)
        guard position != nil, let page = try await events(after: position, limit: Self.pageLength) else { return [] }
        position = page.last?.id ?? position
        return page.filter(grant.maySee)
    }

    /// Returns the ID of the event after which a stream starts: the last event that the client received before its
    /// connection broke (`Last-Event-ID`), or else `requestedID`.
    private func startEventID(_ request: RequestContext, _ requestedID: UInt64?) throws(Problem) -> UInt64? {
        guard let text = request.headers[.lastEventID] else { return requestedID }
        guard let number = UInt64(text) else {
            throw Problem.badRequest("bad_event_id", "Last-Event-ID must be the numeric ID of an event")
        }
        return number
    }

    /// Returns `start` if it is set. Otherwise returns the newest event's ID, so that the stream starts now, or `nil`
    /// while the controller is blocked.
    private func resolveStartID(_ start: UInt64?) async throws -> UInt64? {
        if let start { return start }
        return try await events(after: nil, limit: 1).map { $0.last?.id ?? 0 }
    }

    /// The events after `lastEventID`. Returns `nil` instead of waiting while the controller is blocked, so that the
    /// console still gets the state.
    private func events(after lastEventID: UInt64?, limit: Int) async throws -> [ClusterEvent]? {
        guard let standby = service.standby else {
            return await service.events(after: lastEventID, limit: limit).events
        }
        return try await standby.callUnlessStalled { [service] in
            await service.events(after: lastEventID, limit: limit).events
        }
    }

    /// Streams the events with IDs above `start`.
    private func streamEvents(after start: UInt64?, for client: EventStreams.Client) async throws -> Response {
        let start = try await resolveStartID(start)
        return try streams.stream(for: client) { [self] writer in
            var lastEventID = start
            var idlePolls = 0
            try await writer.write(ByteBuffer(string: ": events of the cluster\n\n"))
            while !streams.shouldEnd {
                let events = try await nextEvents(after: &lastEventID, for: client.grant)
                for event in events {
                    try await writer.write(
                        StateStreams.message(
                            id: event.id, event: event.kind.rawValue, data: try JSON.encode(event)))
                }
                idlePolls = events.isEmpty ? idlePolls + 1 : 0
                if idlePolls >= StateStreams.keepAlivePollCount {
                    try await writer.write(ByteBuffer(string: ": still here\n\n"))
                    idlePolls = 0
                }
                try await Task.sleep(for: StateStreams.pollInterval)
            }
        }
    }

    /// Formats one server-sent event. `data` is JSON from this project's encoder, which writes no line breaks.
    private static func message(id: UInt64? = nil, event: String, data: [UInt8]) -> ByteBuffer {
        var buffer = ByteBuffer()
        buffer.writeEvent(event, id: id.map { String($0) }, data: data)
        return buffer
    }
}
