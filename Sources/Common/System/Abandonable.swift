/// Runs `body` in a separate task, so that the caller can stop waiting even if `body` is queued on a blocked actor.
/// Cancelling the caller does not cancel `body`.
/// - Throws: `CancellationError` if the caller is cancelled first, and otherwise the errors of `body`.
package func abandonable<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) async throws -> Value {
    let first = FirstResult<Value, any Error>()
    Task {
        do { first.offer(.success(try await body())) } catch { first.offer(.failure(error)) }
    }
    return try await first.wait { CancellationError() }.get()
}
