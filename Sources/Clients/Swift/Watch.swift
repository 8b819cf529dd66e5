public import KVProtocols
internal import KVSystem
internal import Synchronization

/// An event of a watch.
public enum WatchEvent: Hashable, Sendable {
    /// Earlier changes may have been missed, so list the keys now. All later changes are reported.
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
    /// The new value; `nil` for a deletion, and when the watch does not include values.
    public var value: [UInt8]?
    public var version: Version
    /// The expiry time in milliseconds since 1970; `nil` if the value does not expire.
    public var expiresAt: UInt64?
    /// The transaction's ID, which is the same for all of its changes. Those changes arrive consecutively. `nil` for a
    /// change that is not part of a transaction.
    public var transaction: String?
    /// Whether this is the last change of its transaction that the watch delivers. It is always `true` outside a
    /// transaction.
    public var isLast = true

    package init(
        kind: Kind, key: String, value: [UInt8]? = nil, version: Version, expiresAt: UInt64? = nil,
        transaction: String? = nil, isLast: Bool = true
    ) {
        self.kind = kind
        self.key = key
        self.value = value
        self.version = version
        self.expiresAt = expiresAt
        self.transaction = transaction
        self.isLast = isLast
    }
}

extension StoreClient {
    /// Streams every change to keys that begin with `prefix`. The stream starts with a `.reset` event, or continues
    /// from an earlier watch's position.
    ///
    /// The watch connects when iteration begins. Wait for the reset before making a write that the watch must report.
    ///
    ///     for try await event in store.watch("jobs/") { ... }
    ///
    /// Cost: a dedicated connection, which carries a message every second.
    /// - Parameters:
    ///   - prefix: empty for all keys.
    ///   - position: the position of an earlier watch, from any client of the cluster. If there is none, or it is too
    ///     old, the first event is a reset.
    ///   - values: whether changes include values.
    public func watch(_ prefix: String = "", after position: String? = nil, values: Bool = true) -> Watch {
        Watch(connection, WatchTarget(keyOrPrefix: prefix, isExactKey: false, includesValues: values), after: position)
    }

    /// Like `watch(_:after:values:)`, for exactly one key. It follows only that key's partition.
    public func watch(key: String, after position: String? = nil, values: Bool = true) -> Watch {
        Watch(connection, WatchTarget(keyOrPrefix: key, isExactKey: true, includesValues: values), after: position)
    }

    /// Like `watch(_:after:values:)`, with fewer heartbeats, which makes an idle watch cheaper.
    ///
    /// `heartbeat` is a whole number of seconds from 1 to 60. A silent server is detected after twice that time plus 8
    /// seconds. The watch throws `invalid` for any other value.
    public func watch(_ prefix: String = "", after position: String? = nil, values: Bool = true, heartbeat: Duration)
        -> Watch
    {
        Watch(
            connection,
            WatchTarget(keyOrPrefix: prefix, isExactKey: false, includesValues: values, heartbeat: heartbeat),
            after: position)
    }

    /// Like `watch(_:after:values:heartbeat:)`, for exactly one key.
    public func watch(key: String, after position: String? = nil, values: Bool = true, heartbeat: Duration) -> Watch {
        Watch(
            connection, WatchTarget(keyOrPrefix: key, isExactKey: true, includesValues: values, heartbeat: heartbeat),
            after: position)
    }
}

/// A stream of key changes, which continues until the task that reads it is cancelled.
///
/// Changes to one key arrive in order. If the connection drops, the watch reconnects to any node and resumes at its
/// position. Changes may then be repeated, so use their versions to detect duplicates. The client's timeout applies
/// only to the first connection. The watch throws `StoreError` if no server is reachable within that timeout, or if
/// something other than this store responds.
///
/// Only one task may read a watch at a time. A new iteration resumes at `position`.
public final class Watch: AsyncSequence, Sendable {
    public typealias Element = WatchEvent
    public typealias Failure = StoreError

    private struct Positions {
        var position: String?
        /// The position after the event that the reader has received, but may not have processed yet.
        var pendingPosition: String?
    }

    /// Makes one attempt to open a stream that resumes after a position.
    package typealias Connect = @Sendable (String?, RetryBudget) async throws(StoreError) -> any WatchSource

    private let timeout: Duration
    private let openStream: Connect
    private let onInterruption: @Sendable (_ reason: String) -> Void
    private let positions: Mutex<Positions>

    convenience init(_ connection: any StoreConnection, _ target: WatchTarget, after position: String?) {
        self.init(timeout: connection.timeout, after: position, onInterruption: { _ in }) {
            position, attempts throws(StoreError) in try await connection.watch(target, after: position, attempts)
        }
    }

    /// - Parameter onInterruption: called before each attempt to reconnect.
    package init(
        timeout: Duration, after position: String? = nil, onInterruption: @escaping @Sendable (String) -> Void,
        connect: @escaping Connect
    ) {
        self.timeout = timeout
        self.onInterruption = onInterruption
        openStream = connect
        positions = Mutex(Positions(position: position, pendingPosition: position))
    }

    /// The position at which another watch can resume, with `StoreClient.watch(after:)`.
    ///
    /// All events before the current event count as processed. The current event counts as processed when the next
    /// event is requested. `nil` until an event has arrived.
    public var position: String? { positions.locked { $0.position } }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(watch: self) }

    public struct AsyncIterator: AsyncIteratorProtocol {
        let watch: Watch
        private var source: (any WatchSource)?
        private var hasConnected: Bool

        /// - Parameter source: the first stream, if the caller has already opened it.
        package init(watch: Watch, source: (any WatchSource)? = nil) {
            self.watch = watch
            self.source = source
            hasConnected = source != nil
        }

        /// Waits for the next event. Returns `nil` when the task is cancelled.
        public mutating func next() async throws(StoreError) -> WatchEvent? {
            while let item = try await nextItem() {
                switch item {
                case .reset: return .reset
                case .change(_, _, let decode):
                    if let change = decode() { return .change(change) }
                    source = nil
                    throw .invalidChangeEvent
                case .heartbeat: continue
                }
            }
            return nil
        }

        /// Like `next`, but also returns heartbeats, and saves the cost of decoding changes.
        package mutating func nextItem() async throws(StoreError) -> WatchItem? {
            watch.positions.locked { $0.position = $0.pendingPosition }
            var attempts = RetryBudget(within: watch.timeout)
            while !Task.isCancelled {
                do throws(StoreError) {
                    if let item = try await read(attempts) {
                        watch.recordPosition(of: item)
                        return item
                    }
                    source = nil
                    watch.onInterruption("the server closed the stream")
                    _ = await attempts.backoffIgnoringDeadline()
                } catch {
                    source = nil
                    if Task.isCancelled { return nil }
                    guard error.isRetryable else { throw error }
                    watch.onInterruption(error.message)
                    let shouldRetry = hasConnected ? await attempts.backoffIgnoringDeadline() : await attempts.backoff()
                    guard shouldRetry || Task.isCancelled else { throw error }
                }
            }
            return nil
        }

        /// Reads the next item, and connects first if necessary. Returns `nil` when the server has ended the stream.
        private mutating func read(_ attempts: RetryBudget) async throws(StoreError) -> WatchItem? {
            var stream: any WatchSource
            if let source {
                stream = source
            } else {
                stream = try await watch.connect(hasConnected ? RetryBudget(within: watch.timeout) : attempts)
                hasConnected = true
            }
            source = nil
            let item = try await stream.next()
            source = stream
            return item
        }
    }

    private func connect(_ attempts: RetryBudget) async throws(StoreError) -> any WatchSource {
        let resumePosition = position
        do {
            return try await openStream(resumePosition, attempts)
        } catch {
            guard error.code == Reply.unknownPositionCode, resumePosition != nil else { throw error }
            // The store no longer knows this position. Without a position, the first event is a reset.
            positions.locked { $0 = Positions() }
            throw StoreError(.unavailable, "the watch is restarting")
        }
    }

    private func recordPosition(of item: WatchItem) {
        switch item {
        case .reset(let position): positions.locked { $0.pendingPosition = position ?? $0.position }
        case .heartbeat(let position?, _):
            positions.locked { $0 = Positions(position: position, pendingPosition: position) }
        case .heartbeat, .change: break
        }
    }
}

extension StoreError {
    static let invalidChangeEvent = StoreError(.notThisStore, "the server sent an invalid change event")
}
