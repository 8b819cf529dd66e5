import Hummingbird
import KVStore

/// The result of a periodic job that only one instance should run.
struct Statistics: ResponseCodable {
    var sessions: Int
    var countedBy: String

    /// Counts the sessions every second, on the leader instance.
    static func election(on instance: String, store: StoreClient) -> LeaderElection {
        LeaderElection("leader", store: store, label: instance) { _ in
            while true {
                let statistics = Statistics(sessions: try await store.count(prefix: "sessions/"), countedBy: instance)
                try await store.put("statistics", value: statistics)
                try await Task.sleep(for: .seconds(1))
            }
        }
    }
}
