internal import Glibc
package import NIOCore

extension Channel {
    /// Keeps child processes from inheriting the socket, which SwiftNIO creates without close-on-exec. A child would
    /// keep a port bound, and keep the remote end from seeing that a connection has closed. Call only on the channel's
    /// event loop.
    package func closeOnExec() {
        // Both calls fail only if the socket is closed, and then there is nothing to inherit.
        _ = try? pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            fcntl($0, F_SETFD, FD_CLOEXEC)
        }
    }

    /// Calls `closeOnExec`, and returns a future as a bootstrap's channel initializer requires. May be called from any
    /// thread.
    package func closeOnExecFuture() -> EventLoopFuture<Void> {
        eventLoop.inEventLoop
            ? eventLoop.makeCompletedFuture { closeOnExec() } : eventLoop.submit { self.closeOnExec() }
    }
}
