internal import KVSystem
internal import NIOCore
internal import Synchronization

/// The open connections whose handshake used CAs that are all still trusted.
final class TrustedConnections: Sendable {
    private struct Entry {
        let channel: any Channel
        let isPeer: Bool
    }

    private let entries = Mutex<[ObjectIdentifier: Entry]>([:])

    func add(_ channel: any Channel, isPeer: Bool) {
        let key = ObjectIdentifier(channel)
        entries.locked { $0[key] = Entry(channel: channel, isPeer: isPeer) }
        channel.closeFuture.whenComplete { [self] _ in entries.locked { $0[key] = nil } }
    }

    func contains(_ channel: any Channel) -> Bool { entries.locked { $0[ObjectIdentifier(channel)] != nil } }

    /// The TLS library does not report which CA verified a connection, so this closes all that have a certificate.
    /// A handshake that is still in progress has none yet, which is why its requests must check `contains`.
    func distrustAll() {
        for entry in entries.locked({ exchange(&$0, with: [:]) }).values {
            entry.channel.eventLoop.execute {
                if entry.isPeer || !entry.channel.certifiedNames().isEmpty { entry.channel.close(promise: nil) }
            }
        }
    }
}
