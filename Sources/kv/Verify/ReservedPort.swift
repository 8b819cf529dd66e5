import Glibc

/// A free loopback port that the system gives to no other process while this object exists, so that a node finds it
/// free at every restart. The socket never listens, which lets a server with SO_REUSEADDR bind the same port.
final class ReservedPort: Sendable {
    /// `host:port`
    let address: String
    private let descriptor: Int32

    init() throws(CommandFailure) {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0, let port = ReservedPort.bindAnyPort(descriptor) else {
            let cause = String(cString: strerror(errno))
            if descriptor >= 0 { close(descriptor) }
            throw CommandFailure(.error, "cannot find a free port on 127.0.0.1: \(cause)")
        }
        self.descriptor = descriptor
        address = "127.0.0.1:\(port)"
    }

    deinit { close(descriptor) }

    private static func bindAnyPort(_ descriptor: Int32) -> UInt16? {
        var enabled: Int32 = 1
        guard setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &enabled, socklen_t(MemoryLayout<Int32>.size)) == 0
        else { return nil }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isBound = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, length) == 0 && getsockname(descriptor, $0, &length) == 0
            }
        }
        return isBound ? UInt16(bigEndian: address.sin_port) : nil
    }
}
