import Foundation
import KVClient

/// A view, a slow watch and a session in the background, for Tests/System/Clients.
actor Followers {
    private var view: LiveView?
    private var session: StoreSession?
    private var watched: [String] = []
    private var resets = 0

    /// Opens a view of the prefix, and returns once it is loaded.
    func openView(_ prefix: String, _ store: StoreClient) async -> String {
        await withCheckedContinuation { opened in
            Task {
                do {
                    try await store.withView(prefix) { view in
                        self.view = view
                        opened.resume(returning: "done")
                        try? await Task.sleep(for: .seconds(3_600))
                    }
                } catch {
                    opened.resume(returning: "failed: \(error)")
                }
            }
        }
    }

    func openSession(ttl: Duration, _ store: StoreClient) async {
        await withCheckedContinuation { opened in
            Task {
                try await store.withSession(ttl: ttl) { session in
                    self.session = session
                    opened.resume()
                    try await Task.sleep(for: .seconds(3_600))
                }
            }
        }
    }

    func put(_ key: String, _ value: String) async throws(StoreError) { try await session?.put(key, value) }

    /// Watches the prefix, and resumes after each error. A key that ends with "pause" takes 11 s to process.
    func startWatch(_ prefix: String, _ store: StoreClient) {
        Task {
            var position: String?
            while true {
                let watch = store.watch(prefix, after: position)
                do {
                    for try await event in watch {
                        guard case .change(let change) = event else {
                            resets += 1
                            continue
                        }
                        try await Task.sleep(for: .milliseconds(change.key.hasSuffix("pause") ? 11_000 : 10))
                        watched.append(change.key)
                    }
                } catch {
                    try await Task.sleep(for: .milliseconds(100))
                }
                position = watch.position
            }
        }
    }

    func state() -> String {
        let entries = (view?.snapshot.entries ?? []).map { ($0.key, String(decoding: $0.value, as: UTF8.self)) }
        let state: [String: Any] = [
            "view": Dictionary(uniqueKeysWithValues: entries), "is_current": view?.isCurrent ?? false,
            "watched": watched, "resets": resets, "lost": session?.lost.map(\.description) ?? [],
        ]
        return (try? JSONSerialization.data(withJSONObject: state)).map { String(decoding: $0, as: UTF8.self) } ?? ""
    }
}
