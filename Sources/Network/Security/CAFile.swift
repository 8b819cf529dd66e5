internal import FoundationEssentials
internal import KVSystem
package import NIOSSL
internal import Synchronization

/// A client's CA certificate file, which is reloaded when it changes. While the file is missing or invalid, its last
/// valid content stays in use.
package final class CAFile: Sendable {
    /// The TLS settings for one version of the file.
    package struct Trust: Sendable {
        package let configuration: TLSConfiguration
        /// The number of times that the file has been reloaded, starting at 0.
        package let generation: Int
    }

    private struct State {
        var trust: Trust
        var stamp: [Int64]
        var checkedAt: ContinuousClock.Instant
    }

    private static let checkInterval: Duration = .seconds(1)

    package let initialConfiguration: TLSConfiguration
    private let path: String
    private let state: Mutex<State>

    package init(path: String) throws(SecurityError) {
        let stamp: [Int64] = SecretFile.changeStamp(path)
        initialConfiguration = try ClusterCertificates.client(authority: path)
        // Store an absolute path, because the application may change its working directory.
        self.path = path.hasPrefix("/") ? path : FileManager.default.currentDirectoryPath + "/" + path
        state = Mutex(
            State(trust: Trust(configuration: initialConfiguration, generation: 0), stamp: stamp, checkedAt: .now))
    }

    /// Returns the current TLS settings. Checks the file at most once a second.
    /// - Parameter forceCheck: whether to check now, because a handshake has failed.
    package func trust(forceCheck: Bool = false) -> Trust {
        state.locked { state in
            let now: ContinuousClock.Instant = .now
            guard forceCheck || now >= state.checkedAt + Self.checkInterval else { return state.trust }
            state.checkedAt = now
            let stamp: [Int64] = SecretFile.changeStamp(path)
            // Ignore the error, because the file may be in the middle of being replaced, and is read again at the next
            // check. If the file stays invalid, handshakes fail.
            guard stamp != state.stamp, let loaded = try? ClusterCertificates.client(authority: path) else {
                return state.trust
            }
            state.stamp = stamp
            state.trust = Trust(configuration: loaded, generation: state.trust.generation + 1)
            return state.trust
        }
    }
}
