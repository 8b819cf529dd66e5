import FoundationEssentials
import KVClient
import KVConfiguration
import KVDocuments
import KVHTTP
import KVMigration
import KVProtocols
import KVSecurity
import KVStorage

/// Asks the cluster's other processes for their release, on behalf of `Migration.requireNoOldProcess`.
struct MigrationProbe {
    private static let timeout = Duration.seconds(5)

    let cluster: ClusterConfiguration
    let security: ServerSecurity

    /// Checks a node's data directory. A node that joined by invitation knows only the control addresses.
    func check(_ node: NodeConfiguration) async throws {
        guard let level = try DataDirectory.levelOfJournal(in: node.backend.path) else { return }
        let saved: [String] = try KnownPeers(dataDirectory: node.backend.path).controlAddresses()
        let controllers = (cluster.controlAddresses.map(\.description) + saved).map {
            Migration.Peer(name: "the process at \($0)", address: $0)
        }
        let own: [String?] = [node.advertise.description, node.control?.advertise.description]
        try await check(level: level, (configuredNodes + controllers).filter { !own.contains($0.address) })
    }

    /// Checks a separate controller's stored map, which also lists the nodes that joined by invitation.
    func check(controllerMap map: ClusterMap?) async throws {
        guard let map else { return }
        try await check(level: map.level, configuredNodes + map.nodes.map { .init(name: $0.name, address: $0.address) })
    }

    private var configuredNodes: [Migration.Peer] {
        cluster.nodes.map { Migration.Peer(name: $0.name, address: $0.advertise.description) }
    }

    private func check(level: Int, _ peers: [Migration.Peer]) async throws {
        let (access, scheme) = (Access(tlsSettings: security.certificates?.client, token: nil), security.scheme)
        try await Migration.requireNoOldProcess(level: level, among: peers) { peer in
            // Every release serves this route without a token. A peer without a valid response counts as stopped.
            guard let address = try? ServerAddress("\(scheme)://\(peer.address)"),
                let response = try? await Transport(access).send(.get, "/livez", to: address, within: Self.timeout),
                let liveness = try? JSONDecoder().decode(StatusDocument.self, from: Data(response.body))
            else { return false }
            return liveness.status == "alive" && liveness.level == nil
        }
    }
}
