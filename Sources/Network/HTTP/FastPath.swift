package import NIOCore

/// Handles some requests of a route as soon as their bytes have arrived, without NIO's HTTP parser and Hummingbird.
/// Suitable for requests that can be recognized by their head alone and have a short body. All other requests take the
/// general path, through NIO's parser and Hummingbird.
package protocol FastPath: Sendable {
    /// The longest accepted body in bytes.
    var maximumBodyLength: Int { get }

    /// Whether the fast path handles this request. The general path handles the route's other requests.
    func handles(_ head: RequestHead) -> Bool

    /// Responds to a request for which `handles` returned `true`. `completion` is called once, on any thread, possibly
    /// before this method returns.
    func respond(
        _ head: RequestHead, body: ByteBuffer, requestID: String, on loop: any EventLoop,
        completion: @escaping @Sendable (PreparedResponse) -> Void)
}
