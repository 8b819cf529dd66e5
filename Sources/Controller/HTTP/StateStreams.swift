internal import HTTPTypes
internal import HummingbirdCore
internal import KVController
internal import KVDocuments
internal import KVHTTP
internal import NIOCore

/// Serves `/stream` and `/events`: the state and events of the cluster, as server-sent events. Every stream polls at
/// its own pace, so a slow reader costs no memory and loses no event. All streams close once `EventStreams.end` has
/// been called.
final class StateStreams: Sendable {
    private static let interval = SharedState.interval
    /// The maximum number of polls between two state messages.
    private static let statePeriod = 4
    /// The number of polls without an event after which a keep-alive comment is sent.
    private static let heartbeatPeriod = 20

    private let service: any ControllerService
    private let shared: SharedState
    private let streams: EventStreams

    init(service: any ControllerService, streams: EventStreams) {
        self.service = service
        self.streams = streams
        shared = SharedState(service: service)
    }

    // MARK: State

    func state(_ request: RequestContext) async throws -> Response {
        try request.allow(.get, .head)
        let query = try QueryParameters(request.query, known: ["changes"])
        guard try query.boolean("changes") ?? false else {
            guard request.headers[.lastEventID] == nil else {
                throw Problem.badRequest("bad_event_id", "this stream has no events to resume; add changes=true")
            }
            return try state(for: request.streamClient)
        }
        return try await changes(from: try start(request, nil), for: request.streamClient)
    }

    /// Returns a stream that sends the full state on every change, and at least every 2 seconds.
    func state(for client: EventStreams.Client = .unauthenticated) throws -> Response {
        try streams.stream(for: client) { [self] writer in
            var sent: StateSample?
            var age = 0
            while !streams.shouldEnd {
                let sample = try await shared.current()
                age += 1
                if age >= StateStreams.statePeriod || sample.stateWithoutTimes != sent?.stateWithoutTimes {
                    try await writer.write(StateStreams.message(event: "state", data: try sample.encoded()))
                    (sent, age) = (sample, 0)
                }
                try await Task.sleep(until: sample.end, clock: .continuous)
            }
        }
    }

    /// Returns a stream that sends the full state once, and then the state's changes and the events. If nothing has
    /// changed, the stream sends an empty change every 2 seconds.
    private func changes(from start: UInt64?, for client: EventStreams.Client) async throws -> Response {
        let start = try await position(start)
        return try streams.stream(for: client) { [self] writer in
            var last = start
            var sent: StateSample?
            var age = 0
            while !streams.shouldEnd {
                let sample = try await shared.current()
                age += 1
                if let before = sent {
                    let changes = try sample.encodedChanges(since: before)
                    if changes != nil || age >= StateStreams.statePeriod {
                        let data = changes ?? Array("{}".utf8)
                        try await writer.write(StateStreams.message(event: "changes", data: data))
                        age = 0
                    }
                } else {
                    try await writer.write(StateStreams.message(event: "state", data: try sample.encoded()))
                    age = 0
                }
                sent = sample
                last = try await position(last)
                for event in last == nil ? [] : try await events(after: last, limit: 1_000) ?? [] {
                    try await writer.write(
                        StateStreams.message(id: event.id, event: "event", data: try JSON.encode(event)))
                    last = event.id
                }
                try await Task.sleep(until: sample.end, clock: .continuous)
            }
        }
    }

    // MARK: Events

    func events(_ request: RequestContext) async throws -> Response {
        try request.allow(.get, .head)
        let query = try QueryParameters(request.query, known: ["after", "limit"])
        let limit = try query.integer("limit", in: 1...1_000)
        let after = try query.integer("after", in: 0...Int.max).map(UInt64.init)
        guard await service.location() == .here else {
            throw ControllerError(.notActive, "Events are unavailable because no controller is active. Run kv status.")
        }
        guard AcceptList(request.headers[.accept]).names("text/event-stream") else {
            return try JSON.response(await service.events(after: start(request, after), limit: limit ?? 100))
        }
        guard limit == nil else {
            throw Problem.badRequest("bad_parameter", "limit cannot be used with an event stream; remove the parameter")
        }
        return try await follow(from: try start(request, after), for: request.streamClient)
    }

    /// Returns the ID of the event after which a stream starts: the last event that the client received before its
    /// connection broke (`Last-Event-ID`), or else `wanted`.
    private func start(_ request: RequestContext, _ wanted: UInt64?) throws(Problem) -> UInt64? {
        guard let text = request.headers[.lastEventID] else { return wanted }
        guard let number = UInt64(text) else {
            throw Problem.badRequest("bad_event_id", "Last-Event-ID must be the numeric ID of an event")
        }
        return number
    }

    /// Returns `start` if it is set. Otherwise returns the newest event's ID, so that the stream starts now, or `nil`
    /// while the controller is blocked.
    private func position(_ start: UInt64?) async throws -> UInt64? {
        if let start { return start }
        return try await events(after: nil, limit: 1).map { $0.last?.id ?? 0 }
    }

    /// The events after `last`. Returns `nil` instead of waiting while the controller is blocked, so that the console
    /// still gets the state.
    private func events(after last: UInt64?, limit: Int) async throws -> [ClusterEvent]? {
        guard let standby = service.standby else { return await service.events(after: last, limit: limit).events }
        return try await standby.unlessStalled { [service] in await service.events(after: last, limit: limit).events }
    }

    /// Streams the events with IDs above `start`.
    private func follow(from start: UInt64?, for client: EventStreams.Client) async throws -> Response {
        let start = try await position(start)
        return try streams.stream(for: client) { [self] writer in
            var last = start
            var silence = 0
            try await writer.write(ByteBuffer(string: ": events of the cluster\n\n"))
            while !streams.shouldEnd {
                last = try await position(last)
                let events = last == nil ? [] : try await events(after: last, limit: 1_000) ?? []
                for event in events {
                    try await writer.write(
                        StateStreams.message(
                            id: event.id, event: event.kind.rawValue, data: try JSON.encode(event)))
                    last = event.id
                }
                silence = events.isEmpty ? silence + 1 : 0
                if silence >= StateStreams.heartbeatPeriod {
                    try await writer.write(ByteBuffer(string: ": still here\n\n"))
                    silence = 0
                }
                try await Task.sleep(for: StateStreams.interval)
            }
        }
    }

    /// Formats one event. `data` is JSON from this project's encoder, which writes no line breaks.
    private static func message(id: UInt64? = nil, event: String, data: [UInt8]) -> ByteBuffer {
        var buffer = ByteBuffer()
        buffer.writeEvent(event, id: id.map { String($0) }, data: data)
        return buffer
    }
}
