internal import Glibc
package import NIOCore

extension Channel {
    /// Keeps child processes from inheriting the socket, which SwiftNIO creates without close-on-exec. A child would
    /// keep a port bound, and hide the end of a connection from its other side. On the channel's event loop only.
    package func closeOnExec() {
        // Both calls fail only if the socket is closed, and then there is nothing to inherit.
        _ = try? pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            fcntl($0, F_SETFD, FD_CLOEXEC)
        }
    }

    /// `closeOnExec` in the form of a bootstrap's initializer, from any thread.
    package func closingOnExec() -> EventLoopFuture<Void> {
        eventLoop.inEventLoop
            ? eventLoop.makeCompletedFuture { closeOnExec() } : eventLoop.submit { self.closeOnExec() }
    }
}
