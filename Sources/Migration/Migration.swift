package import KVProtocols
package import KVStorage

/// Prepares data from below `ClusterLevel.oldestRunning` for this release.
///
/// No record is converted, because all old formats stay readable. A migration has three steps, and a crash after any of
/// them is harmless:
///
/// 1. `requireNoOldProcess` stops a rolling upgrade at its first process, while the old release can still take over.
/// 2. `raiseMarker` makes the old releases reject a node's data directory.
/// 3. The controller raises the cluster map's level once the nodes have reported (`ClusterChanges.migrateIfDue`).
///
/// The first step only protects availability. An old node that it misses gets no link to a new one, and the protocol
/// tolerates that like any network partition.
package enum Migration {
    /// Another process of the cluster.
    package struct Peer: Hashable, Sendable {
        package let name: String
        /// The `host:port` of its HTTP server.
        package let address: String

        package init(name: String, address: String) {
            self.name = name
            self.address = address
        }
    }

    /// A process of an old release is running, and this process could not work together with it.
    package struct OldProcessError: Error, CustomStringConvertible {
        let name: String
        let level: Int

        package var description: String {
            "cannot join a rolling upgrade: \(name) runs 0.6.0 or older, and this data is at cluster level \(level). "
                + "The data was not changed. Either upgrade all processes to 0.6.0 and run `kv upgrade finish` first, "
                + "or stop all processes and then start them with this release"
        }
    }

    /// Throws if data of `level` needs a migration, and one of the `peers` runs an old release. Call it before writing.
    /// - Parameter runsOldRelease: asks one peer, and returns `false` if it does not respond.
    package static func requireNoOldProcess(
        level: Int, among peers: [Peer], runsOldRelease: @escaping @Sendable (Peer) async -> Bool
    ) async throws(OldProcessError) {
        guard level < ClusterLevel.oldestRunning else { return }
        let oldPeers: Set<Peer> = await withTaskGroup(of: Peer?.self) { group in
            for peer in peers { group.addTask { await runsOldRelease(peer) ? peer : nil } }
            return await group.reduce(into: []) { if let peer = $1 { $0.insert(peer) } }
        }
        if let peer = peers.first(where: oldPeers.contains) { throw OldProcessError(name: peer.name, level: level) }
    }

    /// Durably marks a node's data directory for the formats that every running node writes. Call it before opening the
    /// backend or the journal: an old binary would flush past the manifest, or repair newer records as corrupt.
    /// - Throws: `.full`, `.readOnly`, `.io`. The node must not start then.
    package static func raiseMarker(of directory: DataDirectory) throws(StorageError) {
        try directory.raise(to: ClusterLevel.oldestRunning)
    }
}
