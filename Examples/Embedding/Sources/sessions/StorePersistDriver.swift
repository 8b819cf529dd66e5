import Foundation
import Hummingbird
import KVStore

/// Keeps Hummingbird's persistent values, such as sessions, in the store. Copy this file into your own service.
///
/// Writes are durable when they return. Failures of the store are thrown as `StoreError`.
struct StorePersistDriver: PersistDriver {
    let store: StoreClient
    var prefix = "persist/"

    func create(key: String, value: some Codable & Sendable, expires: Duration?) async throws {
        do {
            try await store.put(prefix + key, value: value, ttl: expires.map(Self.ttl), .ifAbsent)
        } catch {
            throw error.kind == .conflict ? PersistError.duplicate : error
        }
    }

    func set(key: String, value: some Codable & Sendable, expires: Duration?) async throws {
        if let expires {
            try await store.put(prefix + key, value: value, ttl: Self.ttl(expires))
        } else {
            try await store.put(prefix + key, value: value, keepTTL: true)
        }
    }

    func get<Object: Codable & Sendable>(key: String, as type: Object.Type) async throws -> Object? {
        try await getWithTTL(key: key, as: type)?.object
    }

    func getWithTTL<Object: Codable & Sendable>(
        key: String, as type: Object.Type
    ) async throws -> (object: Object, ttl: Duration?)? {
        guard let entry = try await store.get(prefix + key) else { return nil }
        let object: Object
        do { object = try entry.decoded(as: type) } catch { throw PersistError.invalidConversion }
        let now: Double = Date().timeIntervalSince1970
        return (object, entry.expiresAt.map { .seconds(max(0, Double($0) / 1_000 - now)) })
    }

    func remove(key: String) async throws { try await store.delete(prefix + key) }

    /// Hummingbird allows a time that has already passed, whereas a TTL must be above 0.
    private static func ttl(_ expires: Duration) -> Duration { max(expires, .milliseconds(1)) }
}
