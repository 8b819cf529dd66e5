public import KVLimits
public import KVNode

/// Receives the result of `KeyService.submit`. Unlike a closure, it needs no allocation of its own.
public protocol ResultReceiver: Sendable {
    /// Receives the result. Called once, on any thread, possibly before `submit` returns. Must not block.
    /// - Parameter lease: the memory reserved for a large value. Keep it until the response has been sent.
    func receive(_ result: OperationResult, lease: MemoryLease?)

    /// Called instead of `receive(_:lease:)` if the operation is rejected after `submit` has returned.
    func receive(_ error: ServiceError)
}
