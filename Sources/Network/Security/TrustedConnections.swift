internal import KVSystem
internal import NIOCore
internal import Synchronization

/// Tracks the open TLS connections whose handshake used only CAs that are still trusted.
final class TrustedConnections: Sendable {
    private struct Entry {
        let channel: any Channel
        /// Whether this is a connection between two nodes, rather than an HTTP connection.
        let isPeer: Bool
    }

    private let entries = Mutex<[ObjectIdentifier: Entry]>([:])

    func add(_ channel: any Channel, isPeer: Bool) {
        let key = ObjectIdentifier(channel)
        entries.locked { $0[key] = Entry(channel: channel, isPeer: isPeer) }
        channel.closeFuture.whenComplete { [self] _ in entries.locked { $0[key] = nil } }
    }

    func contains(_ channel: any Channel) -> Bool { entries.locked { $0[ObjectIdentifier(channel)] != nil } }

    /// Empties this set, and closes every connection that was authenticated by a certificate. All must be closed,
    /// because the TLS library does not report which CA verified a connection.
    ///
    /// A client connection whose handshake is in progress has no certificate yet and stays open. Request handlers must
    /// therefore call `contains` to check that their connection is still trusted.
    func distrustAll() {
        for entry in entries.locked({ exchange(&$0, with: [:]) }).values {
            entry.channel.eventLoop.execute {
                if entry.isPeer || !entry.channel.certifiedNames().isEmpty { entry.channel.close(promise: nil) }
            }
        }
    }
}
