import ArgumentParser
import KVClient
import KVDocuments

/// `kv health`
struct Health: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Check whether a process is ready, for container health checks.",
        discussion: """
            Exits with status 0 if every endpoint in --url is ready, and 1 otherwise. The default timeout is 2s. To \
            check the health of the whole cluster, use `kv status --wait 0`.
            """)

    @OptionGroup var target: TargetOptions

    @Flag(help: "Also require that a rolling restart may continue after this node. Needs a control port.")
    var rollout: Bool = false

    func run() async throws {
        let path: String = rollout ? "/readyz/rollout" : "/readyz"
        let timeout = Duration.milliseconds(target.requestedTimeout?.milliseconds ?? 2_000)
        let endpoints = (target.urls ?? [TargetOptions.defaultURL]).map { Endpoint(url: $0, timeout: timeout) }
        var failures: [String] = []
        for (endpoint, check) in endpoints.map({ endpoint in
            (endpoint, Task { try await Health.checkReadiness(endpoint, path) })
        }) {
            do {
                try await check.value
                Output.line(endpoints.count == 1 ? "ready" : "\(endpoint.url) is ready")
            } catch let failure as CommandFailure {
                failures.append(failure.message)
            }
        }
        guard failures.isEmpty else { throw CommandFailure(.error, failures.joined(separator: "\n")) }
    }

    private static func checkReadiness(_ endpoint: Endpoint, _ path: String) async throws {
        let response = try await endpoint.send(.get, path)
        guard response.status == 200 else {
            let reason = ProblemDocument(response.body)?.headline ?? "status \(response.status)"
            throw CommandFailure(.error, "\(endpoint.url) is not ready: \(reason)")
        }
    }
}
