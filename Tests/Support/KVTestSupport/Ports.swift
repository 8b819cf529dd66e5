import Foundation
import Glibc
import Synchronization

/// Allocates free local ports, each only once. They are below the ephemeral range, because an outgoing connection could
/// otherwise take a port while its server is restarting.
package enum Ports {
    private static let given = Mutex<Set<Int>>([])

    /// Tests/run gives each suite its own part of the range.
    private static let range: ClosedRange<Int> = {
        let bounds = ProcessInfo.processInfo.environment["TEST_PORTS"]?.split(separator: "-").compactMap { Int($0) }
        return (bounds?.first ?? 12_000)...(bounds?.last ?? 31_999)
    }()

    package static func free() -> Int {
        given.withLock { given in
            while true {
                let port = Int.random(in: range)
                guard !given.contains(port), isFree(port) else { continue }
                given.insert(port)
                return port
            }
        }
    }

    private static func isFree(_ port: Int) -> Bool {
        guard let held = HeldPort(port) else { return false }
        held.close()
        return true
    }
}

/// Holds a port, so that no other process can bind it.
package struct HeldPort {
    private let descriptor: Int32

    /// `nil` when the port is taken.
    package init?(_ port: Int) {
        descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = in_port_t(port).bigEndian
        address.sin_addr.s_addr = inet_addr("127.0.0.1")
        let bound = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        guard bound == 0, listen(descriptor, 1) == 0 else {
            close()
            return nil
        }
    }

    package func close() {
        _ = Glibc.close(descriptor)
    }
}
