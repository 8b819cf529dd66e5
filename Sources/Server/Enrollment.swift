import FoundationEssentials
import KVEssentials
package import KVProtocols

/// The record that `kv node --join` leaves in a node's data directory. It stays in place when the node's data is moved
/// aside.
package struct Enrollment: Hashable, Sendable, Codable {
    package static let fileName = "enrollment.json"

    package let ticket: JoinTicket
    /// The control addresses at the time of joining, for use while the node has no cluster map.
    package let controllers: [String]

    package init(ticket: JoinTicket, controllers: [String]) {
        self.ticket = ticket
        self.controllers = controllers
    }

    /// The directory of the enrollment file. It also holds the node's configuration and certificates.
    package static func directory(in dataDirectory: String) -> String { "\(dataDirectory)/.kv/join" }

    /// - Returns: `nil` if the node did not join with `--join`.
    package static func read(in dataDirectory: String) throws(StorageError) -> Enrollment? {
        let path = "\(directory(in: dataDirectory))/\(fileName)"
        guard FileManager.default.fileExists(atPath: path) else { return nil }
        do {
            return try JSONDecoder().decode(Enrollment.self, from: Data(contentsOf: URL(fileURLWithPath: path)))
        } catch {
            throw StorageError(
                .io, "cannot read the node's enrollment; check the file's permissions, or restore it",
                cause: error.reason, path: path)
        }
    }
}
