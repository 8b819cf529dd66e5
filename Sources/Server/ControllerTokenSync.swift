import FoundationEssentials
import KVClient
import KVController
import KVHTTP
import KVProtocols
import KVSecurity
import Logging

/// Synchronizes the access tokens in a separate controller's process with the active controller. That is normally the
/// controller in this process. If the cluster has switched to an embedded controller, the tokens are synchronized with
/// that one over HTTPS.
struct ControllerTokenSync {
    let controller: Controller
    let security: ServerSecurity
    let logger: Logger

    /// Runs until cancelled.
    func run() async {
        guard let access = security.access else { return }
        var (attempt, transport) = (0, Transport?.none)
        while true {
            let addresses = (await controller.clusterMap)?.controllerAddresses ?? []
            if addresses.isEmpty {
                access.receive(await controller.exchangeTokens(access.tokenReport))
            } else {
                let current = transport ?? Transport(Access(tlsSettings: security.certificates?.client, token: nil))
                do {
                    access.receive(
                        try await send(access.tokenReport, to: addresses[attempt % addresses.count], current))
                    transport = current
                } catch {
                    // Only the active controller responds. A new transport also picks up a renewed certificate.
                    logger.debug("token synchronization failed", metadata: ["error": "\(error)"])
                    (attempt, transport) = (attempt + 1, nil)
                }
            }
            do { try await Task.sleep(for: .milliseconds(250)) } catch { return }
        }
    }

    private func send(_ report: TokenReport, to address: String, _ transport: Transport) async throws -> TokenLedger? {
        let response = try await transport.send(
            .post, "/internal/tokens", to: ServerAddress("https://\(address)"),
            headers: [("content-type", "application/json")], body: Array(JSONEncoder().encode(report)),
            within: .seconds(2))
        guard response.status == 200 else {
            throw ControllerLinkError(address: address, reason: "status \(response.status)")
        }
        return try JSONDecoder().decode([String: TokenLedger?].self, from: Data(response.body))["tokens"] ?? nil
    }
}
