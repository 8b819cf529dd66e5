import FoundationEssentials
import KVConfiguration
package import KVProtocols
import KVSystem
import Synchronization

/// Stores the control addresses of a node's peers in its data directory, because the node's configuration file may not
/// list every peer. Unlike the cluster map, this file is readable while the backend is corrupt or being replaced.
package final class KnownPeers: Sendable {
    private let directory: String
    /// The path of the file, which has one control address per line. The file exists once the cluster has had nodes
    /// that the configuration does not list, or after `kv rejoin`. A process that has this file takes no part in
    /// creating a cluster.
    private let path: String
    private let fileContent: Mutex<String?>

    package init(dataDirectory: String) {
        let path = "\(dataDirectory)/.kv/known-peers"
        directory = dataDirectory
        self.path = path
        fileContent = Mutex(FileManager.default.contents(atPath: path).map { String(decoding: $0, as: UTF8.self) })
    }

    var fileExists: Bool { fileContent.locked { $0 != nil } }

    /// The control addresses from the latest saved cluster map. If none were saved, the addresses that the node
    /// received when it joined.
    func controlAddresses() throws(StorageError) -> [String] {
        let lines = fileContent.locked { $0 }?.split(separator: "\n") ?? []
        let addresses = lines.compactMap { NetworkAddress(String($0))?.description }
        guard addresses.isEmpty else { return addresses }
        return try Enrollment.read(in: directory)?.controllers ?? []
    }

    /// Saves the map's control addresses if they have changed and the map has nodes whose names are not in
    /// `configuredNames`.
    func saveIfChanged(_ map: ClusterMap, configuredNames: Set<String>) throws(StorageError) {
        guard map.nodes.contains(where: { !configuredNames.contains($0.name) }) else { return }
        try save(map.controllerAddresses)
    }

    /// Saves the addresses. They are durable on return.
    package func save(_ addresses: [String]) throws(StorageError) {
        let text = addresses.sorted().joined(separator: "\n") + "\n"
        guard fileContent.locked({ $0 }) != text else { return }
        try FileReplacement.write(Array(text.utf8), to: path)
        fileContent.locked { $0 = text }
    }
}
