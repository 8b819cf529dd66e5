import KVConfiguration
import KVProtocols
import KVSecurity
import Logging
import NIOCore

/// Problems with a process's machine and files, which appear as notes in the cluster's status. They do not make a node
/// count as degraded, because the node can still store and replicate data.
struct HostNotes: HeartbeatContributor {
    /// How long the note about lost log lines remains after the latest loss.
    private static let lostLogLinesNoteLifetime = Duration.seconds(3_600)
    /// The maximum length of a note in bytes, so that a long path cannot make the controller reject the heartbeat.
    private static let maximumNoteBytes = 1_000

    private let certificates: ClusterCertificates?
    private let advertisedHosts: [String]
    private let loopbackNote: String?
    private let foreignFiles: ForeignFileNotes

    /// Collects and logs the notes that are known at startup. Blocks on name resolution, as opening the listeners does.
    init(
        listening: [NetworkAddress?], advertised: [NetworkAddress?], certificates: ClusterCertificates?,
        foreignFiles: ForeignFileNotes, logger: Logger
    ) {
        self.foreignFiles = foreignFiles
        self.certificates = certificates
        advertisedHosts = Set(advertised.compactMap { $0?.host }).sorted()
        loopbackNote = listening.compactMap(\.self).lazy.compactMap(Self.loopbackNote).first
        for note in [loopbackNote, certificateHostsNote].compactMap(\.self) {
            logger.warning("this process \(note)")
        }
    }

    /// The current notes. Each continues a sentence that begins with the process's name.
    var currentNotes: [String] {
        let notes: [String?] = [loopbackNote, certificates?.problem, certificateHostsNote, lostLogLinesNote]
        return (notes.compactMap(\.self) + foreignFiles.notes()).map {
            String(decoding: $0.utf8.prefix(Self.maximumNoteBytes), as: UTF8.self)
        }
    }

    func fill(_ heartbeat: inout Heartbeat) {
        if case let notes = currentNotes, !notes.isEmpty { heartbeat.notes = notes }
    }

    private var certificateHostsNote: String? {
        guard let uncoveredHosts = certificates?.uncoveredHosts(advertisedHosts), !uncoveredHosts.isEmpty else {
            return nil
        }
        return
            "has a certificate that is not valid for \(uncoveredHosts.joined(separator: ", ")), so clients cannot connect "
            + "there. Run kv security init --renew, and copy the new files to its machine"
    }

    private var lostLogLinesNote: String? {
        guard let loss = LogWriter.shared.lostLines, .now < loss.lastLostAt + Self.lostLogLinesNoteLifetime else {
            return nil
        }
        return "has lost \(loss.count) of its log lines, because its standard error was blocked or failed. Check the "
            + "program or disk that receives the log"
    }

    /// Returns a warning if the host name resolves to a loopback address. For example, Debian maps a machine's own name
    /// to 127.0.1.1.
    private static func loopbackNote(for address: NetworkAddress) -> String? {
        // Ignore a name that does not resolve, because the listener reports that.
        guard !address.isLoopback,
            let resolved = try? SocketAddress.makeAddressResolvingHost(address.host, port: address.port).ipAddress,
            NetworkAddress(resolved.contains(":") ? "[\(resolved)]:1" : "\(resolved):1")?.isLoopback == true
        else { return nil }
        return "listens only on the loopback address \(resolved), because \(address.host) resolves to that there. For "
            + "other machines to connect, give the name its network address in /etc/hosts, and restart the process"
    }
}
