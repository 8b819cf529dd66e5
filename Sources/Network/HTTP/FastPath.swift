package import NIOCore

/// Handles some requests of a route as soon as their bytes have arrived, without the general parser and without a task.
/// Suitable for requests that can be recognized by their head alone and have a short body.
package protocol FastPath: Sendable {
    /// The longest accepted body in bytes.
    var maximumBodyLength: Int { get }

    /// Whether the fast path handles this request. The general path handles the route's other requests.
    func handles(_ head: RequestHead) -> Bool

    /// Responds to an accepted request. `completion` is called once, on any thread, possibly before this returns.
    func respond(
        _ head: RequestHead, body: ByteBuffer, requestID: String, on loop: any EventLoop,
        completion: @escaping @Sendable (Document) -> Void)
}
