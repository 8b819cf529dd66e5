import KVController
import Synchronization
import Testing

/// The endpoints that change cluster-wide settings.
@Suite struct ClusterEndpointsTests {
    @Test func `the policy can be read and changed, and quorums default to majorities`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            #expect(try await cluster.request(.get, "/policy").body.contains("\"replicas\":3"))
            let json = [("Content-Type", "application/json")]
            #expect(try await cluster.request(.put, "/policy", json, body: #"{"replicas":5}"#).status == 200)
            let whole = #"{"replicas":3,"write_quorum":1,"read_quorum":3}"#
            #expect(try await cluster.request(.put, "/policy", json, body: whole).status == 200)
            let asked = ["policy", "policy 5 3 3", "policy", "policy 3 1 3", "policy"]
            #expect(cluster.controller.script.withLock { $0.asked } == asked)
            for bad in [
                "", "3", #"{"write_quorum":2}"#, #"{"replicas":0}"#, #"{"replicas":10}"#,
                #"{"replicas":9223372036854775807}"#,
                #"{"replicas":3,"write_quorum":1,"read_quorum":2}"#,
                #"{"replicas":3,"write_quorum":-9223372036854775808}"#,
            ] {
                let response = try await cluster.request(.put, "/policy", json, body: bad)
                #expect(response.status == 400)
                #expect(response.body.contains(#""code":"bad_policy""#), "\(bad)")
            }
            #expect(try await cluster.request(.delete, "/policy").status == 405)
            #expect(cluster.controller.script.withLock { $0.asked } == asked, "nothing of it arrived")
        }
    }

    @Test func `a plan requires a valid policy, and quorums default to majorities`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            #expect(try await cluster.request(.get, "/policy/plan?replicas=5&read_quorum=4").status == 200)
            for bad in ["", "?replicas=10", "?replicas=3&write_quorum=1", "?replicas=3&other=1"] {
                #expect(try await cluster.request(.get, "/policy/plan" + bad).status == 400, "\(bad)")
            }
            #expect(cluster.controller.script.withLock { $0.asked } == ["plan 5 3 4"])
        }
    }

    @Test func `an upgrade can be shown and finalized, and leadership can be transferred`() async throws {
        try await withCluster { (cluster: Cluster) async throws in
            #expect(try await cluster.request(.get, "/upgrade").body.contains("\"level\":6"))
            #expect(try await cluster.request(.get, "/upgrade/finish").headers["allow"] == "POST")
            #expect(try await cluster.request(.post, "/upgrade/finish").status == 200)
            #expect(try await cluster.request(.post, "/nodes/worker2/hand-over").status == 202)
            #expect(cluster.controller.script.withLock { $0.asked } == ["finish", "hand over worker2"])
            cluster.controller.script.withLock { $0.error = ControllerError(.conflict, "not yet") }
            #expect(try await cluster.request(.post, "/upgrade/finish").status == 409)
        }
    }
}
