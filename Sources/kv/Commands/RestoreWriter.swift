import KVClient
import KVProtocols
import KVServer
import KVSnapshot

/// Writes one key at a time, and resolves unknown outcomes.
struct RestoreWriter {
    enum Outcome: Hashable {
        case written
        /// The key has this value.
        case present
        /// The key has a different value.
        case different
    }

    struct Counts {
        var written = 0
        var present = 0
        /// The number of keys that are deleted or expired in the snapshot.
        var gone = 0
        var different = 0
        /// The first keys with different values.
        var examples: [String] = []

        var all: Int { written + present + gone + different }

        mutating func add(_ key: Key, _ outcome: Outcome) {
            switch outcome {
            case .written: written += 1
            case .present: present += 1
            case .different:
                different += 1
                if examples.count < 10 { examples.append(key.description) }
            }
        }
    }

    private static let retryTimeout = Duration.seconds(60)

    let store: StoreClient
    let overwrites: Bool

    /// Puts the value, creating the key unless existing ones may be overwritten.
    ///
    /// Refusals are retried for a minute. So is a create with an unknown outcome, which is harmless: it takes effect
    /// only once, and later attempts find the key. With `overwrites` a late attempt of unknown outcome writes the same
    /// value again, over any that another client has written in between.
    func put(_ entry: SnapshotRecord) async throws -> Outcome {
        let key = String(decoding: entry.key.bytes, as: UTF8.self)
        return try await RestoreWriter.put(key, Retry(for: RestoreWriter.retryTimeout)) {
            try await attempt(key, entry.record)
        }
    }

    static func put(
        _ key: String, _ repetition: Retry, ask: () async throws -> Outcome
    ) async throws -> Outcome {
        try await repetition.run {
            "\(key) could not be written: \($0). Run the same command again to resume"
        } _: {
            do {
                return try await ask()
            } catch var failure as CommandFailure where failure.code == .notFound {
                // The existing value that prevented the creation of the key was deleted before it could be compared.
                (failure.code, failure.isTransient) = (.error, true)
                throw failure
            }
        }
    }

    private func attempt(_ key: String, _ record: Record) async throws(CommandFailure) -> Outcome {
        let now = WallClock.milliseconds()
        guard record.expiresAt == 0 || record.expiresAt > now else { return .present }
        let ttl: Duration? = record.expiresAt == 0 ? nil : .milliseconds(record.expiresAt - now)
        do throws(StoreError) {
            try await store.put(key, record.value ?? [], ttl: ttl, overwrites ? .always : .ifAbsent)
            return .written
        } catch {
            guard error.kind == .conflict else { throw CommandFailure(error) }
            return try await compare(key, record)
        }
    }

    /// Compares only values, as expiry times are sent to the server as remaining time.
    private func compare(_ key: String, _ record: Record) async throws(CommandFailure) -> Outcome {
        let entry: Entry?
        do throws(StoreError) { entry = try await store.get(key) } catch { throw CommandFailure(error) }
        guard let entry else { throw CommandFailure(.notFound, "another client deleted the key") }
        return entry.value == record.value ? .present : .different
    }
}
