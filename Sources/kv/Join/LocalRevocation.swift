import FoundationEssentials
import KVClient
import KVConfiguration
import KVDocuments
import KVHTTP
import KVProtocols
import KVSecurity

/// Checks that a revocation in this machine's `tokens.json` has reached the whole cluster. It needs no token, because
/// it queries the controller with the certificate of a process on this machine.
struct LocalRevocation {
    let cluster: ClusterConfiguration
    let path: String
    let timeout: Duration

    /// - Throws: `CommandFailure` unless every process has applied and saved the revocation within `timeout`.
    func confirm(_ tokens: [TokenLedger.Token]) async throws {
        guard !tokens.isEmpty else { return }
        let processes = cluster.processDirectories.filter { FileManager.default.fileExists(atPath: $0.path) }
        let deadline = ContinuousClock.now + timeout
        var obstacle: String = "no process on this machine has read it. Use --url, or copy it to the cluster's machines"
        while !processes.isEmpty, ContinuousClock.now < deadline {
            try await Task.sleep(for: .milliseconds(250))
            for process in processes {
                do {
                    guard let ledger = try TokenReplica.read(TokenReplica.path(inDataDirectory: process.path))?.ledger,
                        Set(ledger.revoked).isSuperset(of: tokens.map(\.fingerprint))
                    else { continue }
                    if try await fetchHealth(as: process.name).tokensDigest == ledger.digest { return }
                    obstacle = "some processes may still accept the token. `kv status` names them until they confirm it"
                } catch {
                    obstacle = "\(CommandFailure(error)?.message ?? "\(error)"). Check the cluster with `kv status`"
                }
            }
        }
        throw CommandFailure(.error, "the revocation is saved in \(path), but not confirmed: \(obstacle)")
    }

    private func fetchHealth(as process: String) async throws -> HealthDocument {
        let security = try ServerSecurity(directory: cluster.securityDirectory, name: process)
        let transport = ClientSecurity.transport(forProcessIn: security)
        let endpoints: [Endpoint] = cluster.controlAddresses.map {
            Endpoint(url: "https://\($0)", timeout: .seconds(3), transport: .success(transport))
        }
        return try await StoreClient(endpoints, to: .controller).fetchDocument("/health", as: HealthDocument.self)
    }
}

extension ClusterConfiguration {
    /// The name and the data directory of each configured process.
    var processDirectories: [(name: String, path: String)] {
        nodes.map { ($0.name, $0.backend.path) } + (controller.map { [("controller", $0.backend.path)] } ?? [])
    }
}
