internal import Foundation
internal import KVDocuments
public import KVProtocols
internal import KVSystem
internal import Synchronization

/// An event of a watch.
public enum WatchEvent: Hashable, Sendable {
    /// Changes before this one may be missing: list the keys now. All later changes are reported.
    case reset
    case change(Change)
}

/// A change of a key.
public struct Change: Hashable, Sendable {
    public enum Kind: String, Hashable, Sendable {
        case put, delete
        /// The value has expired.
        case expire
    }

    public var kind: Kind
    public var key: String
    /// `nil` for a deletion, and when the watch doesn't include values.
    public var value: [UInt8]?
    public var version: Version
    /// In milliseconds since 1970; `nil` when the value doesn't expire.
    public var expiresAt: UInt64?
    /// The same for all changes of one transaction, which come one after the other; `nil` for any other change.
    public var transaction: String?
    /// Whether this is the last change of its transaction that the watch delivers, or is not part of a transaction.
    /// Older servers do not mark the end of a transaction.
    public var isLast = true
}

extension StoreClient {
    /// Streams every change of keys that begin with `prefix`, from the first reset or an earlier watch's position.
    ///
    /// The watch connects when iteration begins. Wait for the reset before making a write that it must report.
    ///
    ///     for try await event in store.watch("jobs/") { ... }
    ///
    /// Cost: a connection of its own, over which something is sent every second.
    /// - Parameters:
    ///   - position: that of an earlier watch, of any client of the cluster. Without one, or when it is too old, a
    ///     reset comes first.
    ///   - values: whether changes carry values.
    public func watch(_ prefix: String = "", after position: String? = nil, values: Bool = true) -> Watch {
        Watch(self, [("prefix", prefix)] + (values ? [] : [("values", "false")]), after: position)
    }

    /// Like `watch(_:after:values:)`, for exactly one key. It follows only that key's partition.
    public func watch(key: String, after position: String? = nil, values: Bool = true) -> Watch {
        Watch(self, [("key", key)] + (values ? [] : [("values", "false")]), after: position)
    }
}

/// The changes of keys, until the task that reads them is cancelled.
///
/// Changes of one key come in order. A broken connection is made again, to any node, and the watch resumes at its
/// position. Changes may then be repeated, which their versions reveal. The client's timeout applies only to the first
/// connection: when no server is reachable by then, or something other than this store answers, the watch throws
/// `StoreError`.
///
/// Only one task may read it at a time. A new iteration resumes at `position`.
public final class Watch: AsyncSequence, Sendable {
    public typealias Element = WatchEvent
    public typealias Failure = StoreError

    private struct Place {
        var position: String?
        /// The position after the event that the reader has received, but may not have processed.
        var next: String?
    }

    private let client: StoreClient
    private let query: [(String, String)]
    private let place: Mutex<Place>

    init(_ client: StoreClient, _ query: [(String, String)], after position: String?) {
        self.client = client
        self.query = query
        place = Mutex(Place(position: position, next: position))
    }

    /// Where another watch can resume: `StoreClient.watch(after:)`.
    ///
    /// Everything up to the event before the current one counts as processed; the current one does when the next is
    /// requested. `nil` as long as no event has arrived.
    public var position: String? { place.locked { $0.position } }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(watch: self) }

    public struct AsyncIterator: AsyncIteratorProtocol {
        let watch: Watch
        private var events: EventStream?
        private var hasBegun = false

        init(watch: Watch) { self.watch = watch }

        /// - Returns: `nil` when the task is cancelled.
        public mutating func next() async throws(StoreError) -> WatchEvent? {
            watch.place.locked { $0.position = $0.next }
            return try await next(converting: watch.take)
        }

        /// The next event's name, without the cost of decoding its data. The position does not advance.
        mutating func nextName() async throws(StoreError) -> String? {
            try await next(converting: { event throws(StoreError) -> String? in event.name })
        }

        private mutating func next<Event>(
            converting convert: (EventParser.Event) throws(StoreError) -> Event?
        ) async throws(StoreError) -> Event? {
            var attempts = Attempts(within: watch.client.timeout)
            while !Task.isCancelled {
                do throws(StoreError) {
                    while let event = try await read(attempts) {
                        attempts.succeeded()
                        if let news = try convert(event) { return news }
                    }
                    events = nil  // The server stops.
                    _ = await attempts.pauseAnyway()
                } catch {
                    events = nil
                    if Task.isCancelled { return nil }
                    guard error.isPassing else { throw error }
                    let goesOn = hasBegun ? await attempts.pauseAnyway() : await attempts.pause()
                    guard goesOn || Task.isCancelled else { throw error }
                }
            }
            return nil
        }

        /// - Returns: `nil` when the server has ended the stream.
        private mutating func read(_ attempts: Attempts) async throws(StoreError) -> EventParser.Event? {
            var stream: EventStream
            if let events {
                stream = events
            } else {
                stream = try await watch.connect(hasBegun ? Attempts(within: watch.client.timeout) : attempts)
                hasBegun = true
            }
            events = nil
            do throws(Silence) {
                let event = try await stream.next()
                events = stream
                return event
            } catch {
                throw StoreError(
                    error.isTransient || error.isCancelled ? .unavailable : .notThisStore,
                    "the watch was interrupted: \(error.reason)")
            }
        }
    }

    private func connect(_ attempts: Attempts) async throws(StoreError) -> EventStream {
        let server = try await client.select(nil, isCautious: true, attempts)
        let address = server.address
        let after = position
        let target = Request(.get, "/watch", query, isTimed: false).target(within: attempts.left)
        let answer: Transport.EventAnswer
        do throws(Silence) {
            answer = try await client.transport.events(
                target, from: address, headers: server.headers, after: after,
                within: attempts.share(isWrite: false, leavesTime: server.leavesTime))
        } catch {
            let failure = StoreError(error, from: address, isWrite: false)
            client.report(failure, at: address)
            throw failure
        }
        switch answer {
        case .events(let events): return events
        case .answer(let answer):
            let reply = Reply(answer: answer, address: address, isWrite: false)
            let error = answer.status >= 400 ? reply.failure() : reply.isForeign()
            client.report(error, at: address)
            guard error.code == "bad_event_id", after != nil else { throw error }
            // The store no longer knows this position; without one, a reset comes first.
            place.locked { $0 = Place() }
            throw StoreError(.unavailable, "the watch is restarting")
        }
    }

    /// The event for the reader; `nil` for one that only reports the position.
    private func take(_ event: EventParser.Event) throws(StoreError) -> WatchEvent? {
        switch event.name {
        case "reset":
            place.locked { $0.next = event.id ?? $0.position }
            return .reset
        case "put", "delete", "expire":
            guard let change = Change(event) else {
                throw StoreError(.notThisStore, "the server sent an invalid change event")
            }
            return .change(change)
        default:
            if let id = event.id { place.locked { $0 = Place(position: id, next: id) } }
            return nil
        }
    }
}

extension Change {
    /// `nil` when the event doesn't have the store's form.
    package init?(_ event: EventParser.Event) {
        guard let kind = Kind(rawValue: event.name) else { return nil }
        let document: EntryDocument
        var isLast = true
        do {
            document = try JSONDecoder().decode(EntryDocument.self, from: Data(event.data))
            if document.transaction != nil {
                isLast = try JSONDecoder().decode(Marker.self, from: Data(event.data)).last ?? false
            }
        } catch { return nil }
        guard let version = Version(document.version), document.value == nil || document.bytes != nil else {
            return nil
        }
        self.init(
            kind: kind, key: document.key, value: document.bytes, version: version, expiresAt: document.expiresAt,
            transaction: document.transaction, isLast: isLast)
    }

    private struct Marker: Decodable { var last: Bool? }
}
