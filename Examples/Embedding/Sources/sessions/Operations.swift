import Hummingbird
import KVStore
import ServiceLifecycle

/// The routes for a deployment tool. A real service must not expose them to its users.
/// - Parameter node: `nil` on an instance that is only a client.
func addOperations(to router: Router<BasicRequestContext>, node: StoreNode?, election: LeaderElection, drill: Drill) {
    router.get("ready") { _, _ in
        if let obstacle = await node?.health().rolloutObstacle {
            throw HTTPError(.serviceUnavailable, message: obstacle)
        }
        return "ready"
    }
    router.get("leader") { _, _ in try await election.leader() }
    router.post("leave") { _, _ in
        do {
            try await node?.decommission()
        } catch let failure as StoreNode.Failure {
            throw HTTPError(.conflict, message: failure.description)
        }
        return "left; stop this instance"
    }
    router.post("fail") { _, _ in
        drill.requests.continuation.yield()
        return "failing"
    }
}

/// A service that fails on request, to show that the leader still resigns when its group ends with an error.
struct Drill: Service {
    struct RequestedFailure: Error {}

    let requests = AsyncStream<Void>.makeStream()

    func run() async throws {
        for await _ in requests.stream.cancelOnGracefulShutdown() { throw RequestedFailure() }
    }
}
