package import NIOCore

/// Answers some requests of a route as soon as their bytes have arrived, without the general parser and without a task.
/// Suitable for requests that are recognised by their head alone and have a short body.
package protocol FastPath: Sendable {
    /// The longest accepted body in bytes.
    var maximumBodyLength: Int { get }

    /// Whether this request of the route is answered here; the general path handles the others.
    func takes(_ head: RequestHead) -> Bool

    /// Answers an accepted request. `completion` is called once, on any thread, perhaps before this returns.
    func answer(
        _ head: RequestHead, body: ByteBuffer, requestID: String, on loop: any EventLoop,
        completion: @escaping @Sendable (Document) -> Void)
}
