import KVClient
package import KVProtocols

/// Compares saved changes with the cluster, and reverses those whose keys are still as the command left them.
package struct UndoReversal {
    private struct Step: Sendable {
        let change: UndoChange
        /// The key's current version; `nil` if it is absent.
        let version: KVProtocols.Version?
    }

    private static let batchSize = 2_000

    private let context: TransferContext
    private let store: StoreClient
    private let steps: [Step]
    private let alreadyRestoredCount: Int
    package private(set) var skippedKeys: [Key]

    package init(_ changes: [UndoChange], _ context: TransferContext) async throws {
        let store: StoreClient = try await context.store.writingInternalRecords().discoveringNodes()
        try await context.readClusterTime()
        var (steps, skipped): ([Step], [Key]) = ([], [])
        defer { context.endProgress() }
        try await store.read(changes.map(\.key)) { index, current in
            context.progress(.comparing, index, of: UInt64(changes.count))
            switch changes[index].status(given: current.map { .init($0) }, now: context.now) {
            case .restorable: steps.append(Step(change: changes[index], version: current?.version))
            case .changedSince: skipped.append(changes[index].key)
            case .alreadyRestored: break
            }
        }
        self.context = context
        self.store = store
        self.steps = steps
        skippedKeys = skipped
        alreadyRestoredCount = changes.count - steps.count - skipped.count
    }

    package var summary: ChangeSummary {
        var samples: [String: KeySample] = [:]
        let now: UInt64 = context.now
        for change in steps.map(\.change) {
            let deletion: String = change.before == nil ? "delete" : "delete (old value has expired)"
            samples[change.restoredValue(now: now) == nil ? deletion : "restore", default: KeySample()].add(change.key)
        }
        for key in skippedKeys { samples["skip (changed since)", default: KeySample()].add(key) }
        var summary = ChangeSummary()
        for (name, keys) in samples.sorted(by: { $0.key < $1.key }) {
            summary.add(name, keys)
        }
        if alreadyRestoredCount > 0 { summary.add("none (as before, or expired)", alreadyRestoredCount) }
        return summary
    }

    /// Returns the number of keys that were restored or deleted.
    package mutating func apply() async throws -> Int {
        defer { context.endProgress() }
        var count = 0
        for start in stride(from: 0, to: steps.count, by: Self.batchSize) {
            try await RestoreTarget.forEachConcurrently(Array(steps[start...].prefix(Self.batchSize))) {
                [store, context] in
                try await Self.reverse($0, in: store, context)
            } done: { step, isReversed in
                if isReversed { count += 1 } else { skippedKeys.append(step.change.key) }
            }
            context.progress(.restoring, count, of: UInt64(steps.count))
        }
        return count
    }

    /// Returns `false` if another client has changed the key. A write is repeated only after a new comparison.
    private static func reverse(_ step: Step, in store: StoreClient, _ context: TransferContext) async throws -> Bool {
        let (key, purpose): (Key, WritePurpose) = (step.change.key, .restoring)
        var (version, isCompared): (KVProtocols.Version?, Bool) = (step.version, true)
        return try await purpose.runWithRetries(key: key, Retry(for: purpose.retryTimeout)) {
            for _ in 0..<UndoRecorder.maximumAttempts {
                do throws(StoreError) {
                    if !exchange(&isCompared, with: false) {
                        let current: Entry? = try await store.get(key.description)
                        let status = step.change.status(
                            given: current.map { .init($0) }, now: context.now)
                        guard status == .restorable else { return status == .alreadyRestored }
                        version = current?.version
                    }
                    if let value = step.change.restoredValue(now: context.now) {
                        try await store.put(
                            key, value.bytes, expiresAt: value.expiresAt, version.map { .ifVersion($0) } ?? .ifAbsent)
                    } else if let version {
                        try await store.delete(key.description, ifVersion: version)
                    }
                    return true
                } catch {
                    guard error.kind == .conflict else { throw TransferError(error) }
                }
            }
            return false
        }
    }
}
