import FoundationEssentials
import KVDocuments
import KVEssentials
import KVProtocols

/// The file that `kv invite` writes and `kv node --join` reads.
struct InvitationFile: Codable {
    struct Credentials: Codable {
        /// The CA certificate. Like the node's `certificate` and `key`, it is in PEM format.
        var ca: String
        var certificate: String
        var key: String
    }

    private static let maximumFileBytes = 1 << 20

    /// The controller's response to `kv invite`: the cluster's settings, and the invited node's name and ticket.
    /// `cluster.name` is the name of that node, not of the cluster.
    var cluster: JoinDocument
    /// The host at which other machines reach the node.
    var host: String?
    var credentials: Credentials?

    static func read(_ path: String) throws(CommandFailure) -> InvitationFile {
        do {
            return try JSONDecoder().decode(
                InvitationFile.self, from: Data(contentsOfFile: path, limit: maximumFileBytes))
        } catch {
            let cause = error is DecodingError ? "It is not a valid invitation" : error.reason
            throw CommandFailure(
                .error, "cannot read \(path): \(cause). --join takes a file from `kv invite`, or an http:// URL")
        }
    }
}

extension JoinDocument {
    /// Returns the cluster ID and the invitation ID, which together identify the invitation.
    func ticket() throws(CommandFailure) -> JoinTicket {
        guard let numericClusterID = UInt64(clusterID), let invitation = invitation.flatMap({ UInt64($0) }) else {
            throw CommandFailure(.error, "the invitation is incomplete; create a new one with `kv invite`")
        }
        return JoinTicket(cluster: numericClusterID, invitation: invitation)
    }
}
