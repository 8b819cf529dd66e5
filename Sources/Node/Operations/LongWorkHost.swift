/// An `ApplicationHost` that also lets its application protect and cancel long work.
package protocol LongWorkHost: ApplicationHost {
    /// Stops the clock by which the keys with this prefix expire, for the application's own operations and for
    /// background expiry. It runs again after `releaseExpiry`, or after a few seconds.
    func holdExpiry(of prefix: [UInt8])
    func releaseExpiry(of prefix: [UInt8])

    /// The keys with this leading hash tag, including its braces, that have expired under this node's leadership since
    /// the last call. They are kept for a few seconds.
    func takeExpirations(tagged tag: [UInt8]) -> [Expiration]

    /// Whether a full disk accepts a transaction that stores only `ReclaimNote`s.
    var acceptsReclaimNotes: Bool { get }

    /// Whether the write buffer is full and the backend is emptying it, so that rejected writes will fit later.
    var isFlushingBacklog: Bool { get }

    /// Like `offload`. After the returned function is called, the reads of `work` throw. Reading no keys is a cheap
    /// way to check that. If no thread can be started, `completion` is called without `work`.
    func offloadCancellable(_ work: @escaping (any PartitionReader) -> Void, then completion: @escaping () -> Void)
        -> () -> Void
}
