internal import Dispatch
internal import Glibc
internal import NIOCore

/// Responds to the clients that are still in the listen backlog when the server closes its socket. They may already
/// have sent a request, and without a response could not know whether it was applied.
enum ListenBacklog {
    /// The total time that the clients in the backlog get to read the response, which directs them to another server.
    private static let timeout = TimeAmount.milliseconds(500)
    /// How long to wait for TCP handshakes that are in progress to complete.
    private static let handshakeMicroseconds: UInt32 = 100_000

    private static let queue = DispatchQueue(label: "kv.http.last-calls", attributes: .concurrent)

    private static let noSignal = CInt(MSG_NOSIGNAL)

    /// Keeps the listening socket open after its channel closes, until the clients in its backlog have received a
    /// response.
    static func respondToPendingClients(afterClosing channel: any Channel, _ serverState: SharedServerState) {
        let duplicateDescriptor = channel.eventLoop.submit {
            try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
                fcntl($0, F_DUPFD_CLOEXEC, 0)
            }
        }
        serverState.shutdownState.socketOpened()
        channel.closeFuture.and(duplicateDescriptor).whenComplete { result in
            queue.async {
                if case .success((_, let socket?)) = result, socket >= 0 { respondToBacklog(socket, serverState) }
                serverState.shutdownState.socketClosed()
            }
        }
    }

    /// Makes the listening socket reject new connections but complete pending handshakes, by binding it to a
    /// nonexistent interface. Closing the socket would reset connections that their clients already consider
    /// established. Requires Linux 5.7.
    private static func rejectNewConnections(_ listener: CInt) -> Bool {
        var interface = CInt.max
        return setsockopt(listener, SOL_SOCKET, SO_BINDTOIFINDEX, &interface, socklen_t(MemoryLayout<CInt>.size)) == 0
    }

    private static func respondToBacklog(_ listener: CInt, _ serverState: SharedServerState) {
        if rejectNewConnections(listener) { usleep(handshakeMicroseconds) }
        var clients: [CInt] = []
        while true {
            let client = accept(listener, nil, nil)
            if client < 0 {
                if errno == EINTR || errno == ECONNABORTED { continue }
                break  // the socket is non-blocking, so the backlog is empty
            }
            _ = fcntl(client, F_SETFD, FD_CLOEXEC)
            clients.append(client)
        }
        close(listener)
        // A TLS server cannot respond before a TLS handshake, so it only closes the connections.
        if serverState.security.certificates == nil {
            let id = serverState.requestIDs.make()
            let response = Problem.shuttingDown.preparedResponse(requestID: id)
            let bytes = serverState.wireBytes(of: response, requestID: id, omitsBody: false, shouldClose: true)
            let notified = clients.filter { sendAndHalfClose($0, Array(bytes.readableBytesView)) }
            let deadline = NIODeadline.now() + timeout
            for client in notified { drain(client, until: deadline) }
        }
        for client in clients { close(client) }
    }

    private static func sendAndHalfClose(_ client: CInt, _ bytes: [UInt8]) -> Bool {
        send(client, bytes, bytes.count, noSignal | CInt(MSG_DONTWAIT)) == bytes.count
            && shutdown(client, CInt(SHUT_WR)) == 0
    }

    /// Discards the client's input until end of file or the deadline. Closing a socket with unread input resets the
    /// connection, which can discard the response.
    private static func drain(_ client: CInt, until deadline: NIODeadline) {
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        var input = pollfd(fd: client, events: Int16(POLLIN), revents: 0)
        repeat {
            let milliseconds = max(0, (deadline - NIODeadline.now()).nanoseconds / 1_000_000)
            guard poll(&input, 1, CInt(milliseconds)) > 0, recv(client, &buffer, buffer.count, 0) > 0 else { return }
        } while NIODeadline.now() < deadline
    }
}
