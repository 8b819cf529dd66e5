/// An `ApplicationHost` that also lets its application protect and cancel long work.
package protocol LongWorkHost: ApplicationHost {
    /// Stops the clock by which the keys with this prefix expire, for the application's own operations and for
    /// background expiry. It runs again after `releaseExpiry`, or after a few seconds.
    func holdExpiry(of prefix: [UInt8])
    func releaseExpiry(of prefix: [UInt8])

    /// Like `offload`. After the returned function is called, the reads of `work` throw. Reading no keys is a cheap
    /// way to check that.
    func offloadCancellable(_ work: @escaping (any PartitionReader) -> Void, then completion: @escaping () -> Void)
        -> () -> Void
}
