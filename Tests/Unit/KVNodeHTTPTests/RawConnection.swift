import Glibc

/// One blocking TCP connection, which is closed on release. Used by one thread.
final class RawConnection {
    private let descriptor: Int32

    /// - Parameter receiveBuffer: the number of bytes that the system buffers for a client that doesn't read; `nil`:
    ///   the system's default.
    init?(port: Int, receiveBuffer: Int? = nil) {
        descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        if let receiveBuffer {
            var size = Int32(receiveBuffer)
            setsockopt(descriptor, SOL_SOCKET, SO_RCVBUF, &size, socklen_t(MemoryLayout<Int32>.size))
        }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = in_port_t(UInt16(port)).bigEndian
        address.sin_addr.s_addr = inet_addr("127.0.0.1")
        let result = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        guard result == 0 else { return nil }
    }

    deinit { close(descriptor) }

    func send(_ text: String) { send(Array(text.utf8)) }

    func send(_ bytes: [UInt8]) {
        var sent = 0
        while sent < bytes.count {
            let count = bytes[sent...].withUnsafeBytes {
                Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
            }
            if count <= 0 { return }
            sent += count
        }
    }

    /// Closes the sending side.
    func endInput() { shutdown(descriptor, Int32(SHUT_WR)) }

    /// Reads until the server closes, or up to `limit` bytes. Calls `onPart` after each part with the number of bytes
    /// so far.
    func receive(upTo limit: Int, part: Int = 65_536, onPart: (Int) -> Void = { _ in }) -> [UInt8] {
        var result: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: part)
        while result.count < limit {
            let count = recv(descriptor, &buffer, min(buffer.count, limit - result.count), 0)
            if count <= 0 { break }
            result += buffer[..<count]
            onPart(result.count)
        }
        return result
    }
}
