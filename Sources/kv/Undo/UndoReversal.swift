import KVClient
import KVProtocols
import KVServer

/// Compares saved changes with the cluster, and reverses those whose keys are still as the command left them.
struct UndoReversal {
    private struct Step: Sendable {
        let change: UndoChange
        /// The key's current version; `nil` if it is absent.
        let version: KVProtocols.Version?
    }

    private static let batchSize = 2_000

    private let store: StoreClient
    private let steps: [Step]
    private let alreadyRestoredCount: Int
    private(set) var skippedKeys: [Key]

    init(_ changes: [UndoChange], store: StoreClient) async throws {
        var (steps, skipped): ([Step], [Key]) = ([], [])
        try await store.read(changes.map(\.key)) { index, current in
            switch changes[index].status(given: current.map { .init($0) }, now: WallClock.milliseconds()) {
            case .restorable: steps.append(Step(change: changes[index], version: current?.version))
            case .changedSince: skipped.append(changes[index].key)
            case .alreadyRestored: break
            }
        }
        self.store = store
        self.steps = steps
        skippedKeys = skipped
        alreadyRestoredCount = changes.count - steps.count - skipped.count
    }

    var table: Table {
        var samples: [String: KeySample] = [:]
        let now: UInt64 = WallClock.milliseconds()
        for change in steps.map(\.change) {
            let deletion: String = change.before == nil ? "delete" : "delete (old value has expired)"
            samples[change.restoredValue(now: now) == nil ? deletion : "restore", default: KeySample()].add(change.key)
        }
        for key in skippedKeys { samples["skip (changed since)", default: KeySample()].add(key) }
        var table = Table("change", "keys", "examples")
        for (name, keys) in samples.sorted(by: { $0.key < $1.key }) {
            table.add(name, String(keys.count), keys.description)
        }
        if alreadyRestoredCount > 0 { table.add("none (as before, or expired)", String(alreadyRestoredCount), "") }
        return table
    }

    /// Returns the number of keys that were restored or deleted.
    mutating func apply() async throws -> Int {
        let progress = ProgressBar()
        defer { progress.erase() }
        var count = 0
        for start in stride(from: 0, to: steps.count, by: Self.batchSize) {
            try await RestoreTarget.forEachConcurrently(Array(steps[start...].prefix(Self.batchSize))) { [store] in
                try await Self.reverse($0, in: store)
            } done: { step, isReversed in
                if isReversed { count += 1 } else { skippedKeys.append(step.change.key) }
            }
            progress.show("restoring", UInt64(count), of: UInt64(steps.count))
        }
        return count
    }

    /// Returns `false` if another client has changed the key. A write is repeated only after a new comparison.
    private static func reverse(_ step: Step, in store: StoreClient) async throws -> Bool {
        let (key, purpose): (Key, WritePurpose) = (step.change.key, .restoring)
        var (version, isCompared): (KVProtocols.Version?, Bool) = (step.version, true)
        return try await purpose.runWithRetries(key: key, Retry(for: purpose.retryTimeout)) {
            for _ in 0..<UndoRecorder.maximumAttempts {
                do throws(StoreError) {
                    if !exchange(&isCompared, with: false) {
                        let current: Entry? = try await store.get(key.description)
                        let status = step.change.status(given: current.map { .init($0) }, now: WallClock.milliseconds())
                        guard status == .restorable else { return status == .alreadyRestored }
                        version = current?.version
                    }
                    if let value = step.change.restoredValue(now: WallClock.milliseconds()) {
                        try await store.put(
                            key, value.bytes, expiresAt: value.expiresAt, version.map { .ifVersion($0) } ?? .ifAbsent)
                    } else if let version {
                        try await store.delete(key.description, ifVersion: version)
                    }
                    return true
                } catch {
                    guard error.kind == .conflict else { throw CommandFailure(error) }
                }
            }
            return false
        }
    }
}
