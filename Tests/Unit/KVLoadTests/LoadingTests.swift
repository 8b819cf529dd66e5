import Testing

@testable import KVLoad

/// Servers that must not be mistaken for a store that has its records loaded.
@Suite(.timeLimit(.minutes(1))) struct LoadingTests {
    private func plan(_ endpoint: LoadEndpoint, _ target: LoadTarget) -> LoadPlan {
        var plan = LoadPlan()
        (plan.endpoints, plan.target) = ([endpoint], target)
        (plan.connectionCount, plan.threadCount, plan.recordCount, plan.valueBytes) = (4, 2, 300, 5)
        (plan.warmUpSeconds, plan.measurementSeconds, plan.timeoutSeconds) = (0, 1, 2)
        return plan
    }

    /// The error with which the run fails.
    private func failure(
        _ server: ScriptedServer, _ target: LoadTarget, _ change: (inout LoadPlan) -> Void = { _ in }
    ) async throws -> String {
        let error = await #expect(throws: LoadError.self) {
            try await server.whileListening { endpoint in
                var plan = plan(endpoint, target)
                change(&plan)
                _ = try await LoadRun.perform(plan) { _ in }
            }
        }
        return error?.description ?? ""
    }

    @Test func `loading fails if the server returns 404`() async throws {
        let server = ScriptedServer { _, _ in .text(ScriptedServer.http("404 Not Found", "{}")) }
        #expect(try await failure(server, .kv).contains("status 404"))
    }

    @Test(arguments: ["503 Service Unavailable", "500 Internal Server Error"])
    func `one rejected record aborts loading`(status: String) async throws {
        let server = ScriptedServer { number, _ in
            .text(number == 20 ? ScriptedServer.http(status, "{}") : ScriptedServer.http("200 OK", #"{"acks":2}"#))
        }
        let text = try await failure(server, .kv) { $0.recordCount = 1_000_000 }
        #expect(text.contains("loading") && text.contains("status \(status.prefix(3))"), "\(text)")
    }

    @Test func `a server that goes down aborts loading`() async throws {
        let server = ScriptedServer { number, _ in number >= 100 ? .vanish : .usual }
        #expect(try await failure(server, .redis).contains("loading"))
    }

    @Test func `a cluster is discovered from the first server that responds`() async throws {
        let server = ScriptedServer()
        let cluster = try await server.whileListening { endpoint in
            try await RedisMaster.discover([LoadEndpoint(host: "127.0.0.1", port: 1), endpoint])
        }
        #expect(cluster.count == 1)
        let error = await #expect(throws: LoadError.self) {
            try await RedisMaster.discover([LoadEndpoint(host: "127.0.0.1", port: 1)])
        }
        #expect(error?.description.contains("to 127.0.0.1:1:") == true)
    }

    /// Each thread needs a connection to each master, so four are not enough for three masters and two threads.
    @Test func `discovered masters also need connections`() async throws {
        let server = ScriptedServer(nodes: { port in
            """
            aa 127.0.0.1:\(port)@1 myself,master - 0 0 1 connected 0-5460
            bb localhost:\(port)@1 master - 0 0 1 connected 5461-10922
            cc LOCALHOST:\(port)@1 master - 0 0 1 connected 10923-16383

            """
        })
        let text = try await failure(server, .redis)
        #expect(text.contains("connections") && text.contains("3 masters"), "\(text)")
    }

    @Test func `a master that holds none of the records is rejected as a target`() async throws {
        let server = ScriptedServer(nodes: { port in
            let slot = Int(LoadServerRecords.slot(of: 0, LoadKeys(prefix: "bench/")))
            return """
                aa 127.0.0.1:\(port)@1 myself,master - 0 0 1 connected 0-\(slot) \(slot + 2)-16383
                bb localhost:\(port)@1 master - 0 0 1 connected \(slot + 1)

                """
        })
        let text = try await failure(server, .redis) {
            ($0.recordCount, $0.threadCount, $0.preloadsRecords) = (1, 1, false)
        }
        #expect(text.contains("localhost") && text.contains("holds none of the 1 record"), "\(text)")
    }
}
