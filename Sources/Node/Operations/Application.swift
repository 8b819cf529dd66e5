import KVProtocols

/// Code that runs at a partition's leader, such as the executor of Redis commands. An application receives requests
/// that are opaque to the node, and serves them with ordinary `Operation`s. A node creates the application when the
/// first request of a leadership arrives. All calls are on the node's event loop, and must not block.
package protocol PartitionApplication: AnyObject {
    /// Handles a request.
    /// - Parameter isLocal: whether the request comes from this node.
    /// - Parameter reply: must be called exactly once.
    func receive(_ request: [UInt8], isLocal: Bool, reply: @escaping (ApplicationReply) -> Void)
    /// Does the application's pending work. Called after requests or outcomes have arrived, and at least every 50 ms.
    /// The application may submit operations only in this method and in the completion of `ApplicationHost.offload`.
    func advance()
    /// Whether a planned leadership transfer should be delayed briefly, as of the last `advance`.
    var delaysLeadershipTransfer: Bool { get }
    /// Called when the leadership has ended. Later operations are rejected.
    func stop()
}

/// Identifies a leadership that has ended, so that its successor can refer to it.
package struct EndedLeadership: Hashable, Sendable {
    package let ballot: Ballot
    /// The epoch of the partition's membership.
    package let epoch: UInt64

    package init(ballot: Ballot, epoch: UInt64) {
        self.ballot = ballot
        self.epoch = epoch
    }
}

package enum ApplicationReply: Hashable, Sendable {
    case response([UInt8])
    /// The request has had no effect, and never will.
    case rejected(OperationRejection)
    /// The request may take effect now, later or never.
    case unknown
}

/// Reads a replica directly. The replica may be stale, so results must be confirmed by an operation.
package protocol PartitionReader: AnyObject {
    /// The time of a monotonic clock. Unlike `ApplicationHost.now`, it advances within one iteration of the event loop.
    var monotonicMilliseconds: UInt64 { get }
    /// Returns the records of the first elements of `keys`: at least one record, and further records up to a total of 4
    /// MiB. An unreadable record is `nil`.
    /// - Throws: if the node is stopping.
    func read(_ keys: [Key]) throws -> [Record?]
    /// Returns one page of keys that have an unexpired value, and as `resumeAfter` the last key examined (`nil` at the
    /// end). Returns `nil` if a record is unreadable.
    /// - Parameter wallTime: the time for evaluating expiry, in milliseconds since 1970.
    /// - Throws: if the node is stopping.
    func keys(prefix: [UInt8], after: Key?, limit: Int, liveAt wallTime: UInt64) throws -> (
        keys: [Key], resumeAfter: Key?
    )?
}

/// The services that a node provides to a `PartitionApplication`, for one leadership of one partition.
package protocol ApplicationHost: AnyObject {
    /// The monotonic time of the event loop's current iteration, in milliseconds.
    var now: UInt64 { get }
    /// The cluster's time in the event loop's current iteration, in milliseconds since 1970.
    var wallMilliseconds: UInt64 { get }
    /// The reader for use on the event loop. It blocks on the backend, so avoid it while `areReadsSlow`.
    var reader: any PartitionReader { get }
    /// Whether lookups in the backend are currently too slow to run on the event loop.
    var areReadsSlow: Bool { get }
    /// Whether the write buffer is full and is being flushed to the backend, so that rejected writes will fit later.
    var isFlushingBacklog: Bool { get }

    /// Whether the key belongs to the partition.
    func ownsKey(_ key: Key) -> Bool
    /// Runs an operation under this leadership only. `completion` may be called before this returns.
    func submit(_ operation: Operation, completion: @escaping (Outcome) -> Void)
    /// Runs `work` on a worker thread, and then `completion` on the event loop, unless the node stops. Until
    /// `completion` runs, the application must not touch the state that `work` uses. If no thread can be started, only
    /// `completion` is called.
    /// - Returns: a function that cancels `work` by making its reads throw. Reading an empty list of keys is a cheap
    ///   way to check for cancellation.
    @discardableResult
    func offload(_ work: @escaping (any PartitionReader) -> Void, then completion: @escaping () -> Void) -> () -> Void

    /// Suspends the expiry of the keys with this prefix, by stopping the clock against which they expire. This applies
    /// to the application's own operations and to background expiry. The clock resumes after `resumeExpiry`, or after
    /// a few seconds.
    func suspendExpiry(of prefix: [UInt8])
    func resumeExpiry(of prefix: [UInt8])
    /// Removes and returns the queued expirations of the keys that start with this hash tag: the keys that have expired
    /// under this node's leadership since the last call. `tag` includes the braces. Expirations are kept for a few
    /// seconds.
    func takeExpirations(tagged tag: [UInt8]) -> [Expiration]
    /// A counter that increases whenever the node drops an expiration for lack of memory, regardless of its tag.
    var droppedExpirationCount: UInt64 { get }

    /// Whether the leader plans to step down. The leader rejects new operations, but may still cancel the plan and
    /// continue.
    var isSteppingDown: Bool { get }
    /// The identity of this leadership once it has ended, which `PartitionApplication.stop` can read. It stays `nil` if
    /// the leadership left the tombstone of an expired key uncommitted.
    var endedLeadership: EndedLeadership? { get }
    /// Whether this leadership is the direct successor of `predecessor`: no other leader has committed anything in
    /// between, and this leader was elected so recently that none of its expirations has become too old for
    /// `takeExpirations`. The result is `nil` while it depends on replicas that have not responded yet.
    func directlyFollows(_ predecessor: EndedLeadership) -> Bool?
}
