import Foundation
import KVTestSupport
import Testing

/// A cluster with certificates and tokens, from the commands that docs/security.md shows.
@Suite(.needsFullRun) struct SecurityTests {
    @Test func `a secured cluster serves only clients with a token`() async throws {
        var settings = ClusterSettings()
        settings.securityDirectory = "security"
        try await Cluster.with(settings, starting: false) { cluster in
            let made = try await command(cluster, ["security", "init", "--config", cluster.configuration])
            #expect(made.status == 0 && made.errors.contains("admin.token"), "\(made.errors)")
            let again = try await command(cluster, ["security", "init", "--config", cluster.configuration])
            #expect(again.status == 0 && !again.errors.contains("created"), "\(again.errors)")

            let up = try TestProcess(
                cluster.executable, ["up", "--config", cluster.configuration], log: "\(cluster.directory)/up",
                directory: cluster.directory)
            do {
                try await eventually("the cluster is healthy", within: .seconds(60)) {
                    try #require(up.isRunning)
                    return up.errors.contains("4 of 4 nodes are up")
                }
                try await serves(cluster)
                try await takesOverTokens(cluster)
            } catch {
                Issue.record("kv up said:\n\(up.errors)")
                _ = await up.stop(SIGTERM)
                throw error
            }
            #expect(await up.stop(SIGTERM) == 0)
            try expectNoLeakedSecret(cluster)
        }
    }

    private func serves(_ cluster: Cluster) async throws {
        let admin = try secret(cluster)
        #expect(try await client(cluster, admin, ["put", "jobs/1", "ready"]).status == 0)
        for port in cluster.addresses.listen {
            let read = try await client(cluster, admin, ["get", "jobs/1"], port: port)
            #expect(read.status == 0 && read.output == "ready", "\(read.errors)")
        }
        let unnamed = try await client(cluster, nil, ["get", "jobs/1"])
        #expect(unnamed.status == 1 && unnamed.errors.contains("KV_TOKEN"), "\(unnamed.errors)")
        let unbelieving = try await client(cluster, admin, ["get", "jobs/1"], authority: false)
        #expect(unbelieving.status == 1 && unbelieving.errors.contains("KV_CA"), "\(unbelieving.errors)")
        // A client that does not use TLS gets no data.
        for server in cluster.servers() + [cluster.controller] {
            let plain = try await server.get("/livez")
            #expect(plain.status == 400 && plain.json["code"].string == "encryption_required", "\(plain.text)")
        }
        #expect(try await client(cluster, nil, ["health"]).status == 0)
        #expect(try await client(cluster, admin, ["status"]).output.contains("worker4"))
    }

    private func takesOverTokens(_ cluster: Cluster) async throws {
        let added = try await command(
            cluster,
            [
                "security", "add", "app", "--config", cluster.configuration, "--permissions", "write", "--prefix",
                "jobs/",
            ])
        let app = added.output.trimmingCharacters(in: .whitespacesAndNewlines)
        #expect(app.hasPrefix("app."))
        try await eventually("every process knows the new token") {
            for port in cluster.addresses.listen + [cluster.addresses.controller] {
                guard try await client(cluster, app, ["put", "jobs/2", "new"], port: port).status == 0 else {
                    return false
                }
            }
            return true
        }
        let foreign = try await client(cluster, app, ["put", "other", "new"])
        #expect(foreign.status == 1 && foreign.errors.contains("jobs/"), "\(foreign.errors)")
        #expect(try await client(cluster, app, ["drain", "worker1"]).status == 1)
        #expect(
            try await command(cluster, ["security", "remove", "app", "--config", cluster.configuration]).status == 0)
        try await eventually("nobody takes the old token") {
            try await client(cluster, app, ["put", "jobs/2", "late"]).status != 0
        }
    }

    /// Tokens appear only in the files meant for them, and not in any log or record.
    private func expectNoLeakedSecret(_ cluster: Cluster) throws {
        let secret = Data(try secret(cluster).split(separator: ".")[1].utf8)
        let files = try #require(FileManager.default.enumerator(atPath: cluster.directory))
        var count = 0
        for case let name as String in files where !name.hasSuffix("admin.token") {
            guard let content = FileManager.default.contents(atPath: "\(cluster.directory)/\(name)") else { continue }
            count += 1
            #expect(content.range(of: secret) == nil, "\(name) holds a token")
        }
        #expect(count > 10)
    }

    private func secret(_ cluster: Cluster) throws -> String {
        try String(contentsOfFile: "\(cluster.directory)/security/admin.token", encoding: .utf8)
            .trimmingCharacters(in: .whitespacesAndNewlines)
    }

    private func command(
        _ cluster: Cluster, _ arguments: [String], _ variables: [String: String] = [:]
    ) async throws -> CommandResult {
        try await run(
            cluster.executable, arguments, log: "\(cluster.directory)/command", directory: cluster.directory,
            environment: Executable.environment.merging(variables) { $1 })
    }

    private func client(
        _ cluster: Cluster, _ token: String?, _ arguments: [String], port: Int? = nil, authority: Bool = true
    ) async throws -> CommandResult {
        var variables = ["KV_URL": "https://127.0.0.1:\(port ?? cluster.addresses.controller)"]
        if authority { variables["KV_CA"] = "security/ca.crt" }
        if let token { variables["KV_TOKEN"] = token }
        return try await command(cluster, arguments, variables)
    }
}
