internal import Dispatch
internal import NIOCore

#if canImport(Glibc)
internal import Glibc
#else
internal import Darwin
#endif

/// Answers clients whose connections the operating system has accepted, but the server has not when it closes its
/// socket. They may have sent a request already, and without an answer could not know whether it was applied.
enum LastCalls {
    /// How long a client may take to read that it must ask another server.
    private static let timeout = timeval(tv_sec: 0, tv_usec: 200_000)

    private static let queue = DispatchQueue(label: "kv.http.last-calls", attributes: .concurrent)

    #if canImport(Glibc)
    private static let noSignal = CInt(MSG_NOSIGNAL)
    #else
    private static let noSignal: CInt = 0
    #endif

    /// Keeps the listening socket open after its channel closes, until the clients that wait there are answered.
    static func take(whenCloses channel: any Channel, _ common: ServerCommons) {
        let copy = channel.eventLoop.submit {
            try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
                fcntl($0, F_DUPFD_CLOEXEC, 0)
            }
        }
        channel.closeFuture.and(copy).whenSuccess { _, socket in
            guard let socket, socket >= 0 else { return }
            queue.async { answer(socket, common) }
        }
    }

    private static func answer(_ listener: CInt, _ common: ServerCommons) {
        var clients: [CInt] = []
        while true {
            let client = accept(listener, nil, nil)
            if client < 0 {
                if errno == EINTR || errno == ECONNABORTED { continue }
                break  // the socket does not block, so no client is left
            }
            clients.append(client)
        }
        close(listener)
        // On an encrypted connection nothing can be sent before the TLS handshake.
        if common.security.certificates == nil {
            let id = common.requestIDs.make()
            let document = Problem.serviceUnavailable("not_ready", "the server is shutting down; use another server")
                .document(requestID: id)
            let bytes = common.bytes(of: document, requestID: id, isHead: false, ends: true)
            for client in clients { tell(client, Array(bytes.readableBytesView)) }
        }
        for client in clients { close(client) }
    }

    /// Answers a client. Its request is read before the connection is closed, as the answer would otherwise be lost.
    private static func tell(_ client: CInt, _ bytes: [UInt8]) {
        var limit = timeout
        setsockopt(client, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
        setsockopt(client, SOL_SOCKET, SO_SNDTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
        guard send(client, bytes, bytes.count, noSignal) == bytes.count else { return }
        shutdown(client, CInt(SHUT_WR))
        var buffer = [UInt8](repeating: 0, count: 16 << 10)
        var rounds = 64
        while rounds > 0, recv(client, &buffer, buffer.count, 0) > 0 { rounds -= 1 }
    }
}
