import Glibc
import KVProtocols

/// A free loopback TCP port that stays reserved for the lifetime of this object, even while the server that uses the
/// port is stopped.
///
/// The socket is bound but does not listen. Linux then never assigns the port as an ephemeral port, but a server that
/// binds it explicitly, with `SO_REUSEADDR`, can still listen on it.
package final class ReservedPort: Sendable {
    package let number: Int
    private let descriptor: Int32

    /// Reserves a port.
    /// - Throws: `.io` if the system has no port or descriptor left.
    package init() throws(StorageError) {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
        var (length, reuseAddress) = (socklen_t(MemoryLayout<sockaddr_in>.size), Int32(1))
        let isBound = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { generic in
                descriptor >= 0 && bind(descriptor, generic, length) == 0
                    && getsockname(descriptor, generic, &length) == 0
                    && setsockopt(
                        descriptor, SOL_SOCKET, SO_REUSEADDR, &reuseAddress, socklen_t(MemoryLayout<Int32>.size)) == 0
            }
        }
        guard isBound else {
            let reason = String(cString: strerror(errno))
            if descriptor >= 0 { close(descriptor) }
            throw StorageError(.io, "cannot reserve a port on 127.0.0.1: \(reason); check the limit of open files")
        }
        self.descriptor = descriptor
        number = Int(UInt16(bigEndian: address.sin_port))
    }

    /// The port's address, as `host:port`.
    package var address: String { "127.0.0.1:\(number)" }

    deinit { close(descriptor) }
}
